// SPDX-License-Identifier: Apache-2.0
// Keeps one dispatched job for each executor that Spark wants.
package org.apache.spark.scheduler.cluster.drover

import java.util.concurrent.ConcurrentHashMap
import java.util.concurrent.atomic.AtomicInteger

import scala.collection.mutable
import scala.concurrent.duration._

import org.apache.spark.scheduler.{ExecutorExited, ExecutorKilled, ExecutorLossReason}

/** The parts of the driver that the pool uses. */
trait Driver {
  def request(id: String): Dispatch
  def isConnected(id: String): Boolean
  def remove(id: String, reason: ExecutorLossReason): Unit
  def inform(message: String): Unit
  def warn(message: String): Unit
  def abort(message: String): Unit
}

/** `reconcile` makes all API calls, and must not run concurrently with itself. The other members are thread-safe. */
final class ExecutorPool(driver: Driver, watchdog: Watchdog, maxFailures: Int) {
  // Dynamic allocation can ask for thousands of executors, which would flood the queue.
  private val MaxPending = 16
  private val MaxPollInterval = 10.seconds
  private val MaxBackoff = 1.minute
  // How long a job may go on after its executor has disconnected.
  private val ExitTimeout = 1.minute

  private final class Executor(val id: String) {
    val request: Dispatch = driver.request(id)
    var job: Option[String] = None // unknown until a dispatch has returned
    var running = false
    var connected = false          // at any time so far
    var lost = false
    var unwanted = false
    var since: Deadline = Deadline.now // of the dispatch or the loss
    var nextPoll: Deadline = Deadline.now
  }

  @volatile var target = 0
  private val released = ConcurrentHashMap.newKeySet[String]()
  private val failures = new AtomicInteger // since a task last succeeded
  private var lastFailure = ""
  private var nextDispatch = Deadline.now
  private var lastId = 0
  private val executors = mutable.LinkedHashSet[Executor]()

  def release(id: String): Unit = released.add(id)
  def taskSucceeded(): Unit = failures.set(0)

  /** Throws an ApiException if the cluster is unreachable. The next call continues the work. */
  def reconcile(): Unit = {
    for (id <- released.toArray(Array[String]())) {
      released.remove(id)
      executors.find(_.id == id).foreach(_.unwanted = true)
      driver.remove(id, ExecutorKilled)
    }
    executors.filterNot(_.unwanted).foreach(observe)
    // Spark releases connected executors itself, when they are idle.
    pending.takeRight(wanted.size - target).foreach(_.unwanted = true)
    executors.filter(_.unwanted).foreach(cancel)
    if (failures.get >= maxFailures && !wanted.exists(_.running)) driver.abort(lastFailure)
    else grow()
  }

  private def wanted: List[Executor] = executors.toList.filterNot(e => e.unwanted || e.lost)
  private def pending: List[Executor] = wanted.filterNot(_.connected)

  /** Polls only the jobs of executors that are not connected, since Spark watches the others. */
  private def observe(e: Executor): Unit = {
    if (driver.isConnected(e.id)) {
      e.connected = true
      e.running = true
      return
    }
    if (e.connected && !e.lost) {
      e.lost = true
      e.since = Deadline.now
      e.nextPoll = e.since
      // Delays the replacement by one round, in which the backoff of a failure can begin.
      nextDispatch = Seq(nextDispatch, 1.second.fromNow).max
    }
    for (job <- e.job if !e.nextPoll.hasTimeLeft(); run <- unlessRefused(s"cannot read $job")(Api.run(job))) {
      val age = Deadline.now - e.since
      e.nextPoll = (age / 8).min(MaxPollInterval).fromNow
      e.running = run.status == "running"
      if (run.ended) ended(e, run)
      else if (e.lost && (!e.running || age > ExitTimeout)) e.unwanted = true // requeued, or stuck
    }
  }

  private def ended(e: Executor, run: Run): Unit = {
    val failed = run.status match {
      case "preempted" | "interrupted" | "cancelled" => false
      case "timed-out" => !e.connected
      case _ => true
    }
    val details = Seq(run.status, run.description).filter(_.nonEmpty).mkString(": ")
    val message = s"executor ${e.id} ended ($details); see `drover alloc logs -stderr -job ${run.job}`"
    // Spark counts the executor's tasks as failed only if the application caused the exit.
    driver.remove(e.id, ExecutorExited(run.exitCode, failed, message))
    forget(e)
    if (!failed) driver.warn(message)
    else fail(message, s"${failures.incrementAndGet()} executors failed in a row, and none is running. Last, $message")
  }

  private def cancel(e: Executor): Unit = {
    // A dispatch without a response may have taken effect. Repeating it is the way to learn the job's ID.
    unlessRefused(s"cannot cancel executor ${e.id}")(Api.cancel(e.job.getOrElse(Api.dispatch(e.request))))
    forget(e)
  }

  private def forget(e: Executor): Unit = {
    executors -= e
    watchdog.ended(e.id)
  }

  private def grow(): Unit = {
    wanted.filter(_.job.isEmpty).foreach(e => if (!nextDispatch.hasTimeLeft()) dispatch(e))
    while (!nextDispatch.hasTimeLeft() && wanted.size < target && pending.size < MaxPending) {
      lastId += 1
      val e = new Executor(lastId.toString)
      executors += e
      watchdog.dispatching(e.id, e.request)
      dispatch(e)
    }
  }

  private def dispatch(e: Executor): Unit = {
    for (job <- unlessRefused("cannot dispatch an executor")(Api.dispatch(e.request))) {
      e.job = Some(job)
      watchdog.dispatched(e.id, job)
      driver.inform(s"executor ${e.id} is the job $job")
    }
  }

  /** Makes a call. A refusal ends the application as soon as it has no executors. */
  private def unlessRefused[T](what: String)(call: => T): Option[T] = {
    try Some(call)
    catch {
      case e: ApiException if e.refused =>
        failures.set(maxFailures)
        val hint = if (e.status == 403) ". The token needs dispatch-job and read-job" else ""
        val message = s"$what: ${e.getMessage}$hint"
        fail(message, message)
        None
    }
  }

  private def fail(warning: String, reasonToAbort: String): Unit = {
    driver.warn(warning)
    lastFailure = reasonToAbort
    nextDispatch = (1L << failures.get.min(10)).seconds.min(MaxBackoff).fromNow
  }
}
