// SPDX-License-Identifier: Apache-2.0
// The cluster manager for `--master spark-drover:JOB`. It is in Spark's package, because the base classes are private.
package org.apache.spark.scheduler.cluster.drover

import java.util.UUID
import java.util.concurrent.TimeUnit.SECONDS

import scala.concurrent.Future
import scala.util.control.NonFatal

import org.apache.spark.{SparkContext, SparkException, Success}
import org.apache.spark.resource.ResourceProfile
import org.apache.spark.rpc.RpcAddress
import org.apache.spark.scheduler._
import org.apache.spark.scheduler.cluster.{CoarseGrainedSchedulerBackend, SchedulerBackendUtils}
import org.apache.spark.util.ThreadUtils

final class ClusterManager extends ExternalClusterManager {
  // spark-submit rejects a master that it does not know, unless its name begins with "spark".
  private val Scheme = "spark-drover:"

  override def canCreate(master: String): Boolean = master.startsWith(Scheme)

  override def createTaskScheduler(sc: SparkContext, master: String): TaskScheduler = {
    // Executors on one node cannot read each other's directories.
    sc.conf.setIfMissing("spark.shuffle.readHostLocalDisk", "false")
    new TaskSchedulerImpl(sc)
  }

  override def createSchedulerBackend(sc: SparkContext, master: String, scheduler: TaskScheduler): SchedulerBackend =
    new Backend(scheduler.asInstanceOf[TaskSchedulerImpl], sc, master.stripPrefix(Scheme))

  override def initialize(scheduler: TaskScheduler, backend: SchedulerBackend): Unit =
    scheduler.asInstanceOf[TaskSchedulerImpl].initialize(backend)
}

final class Backend(scheduler: TaskSchedulerImpl, sc: SparkContext, parentJob: String)
  extends CoarseGrainedSchedulerBackend(scheduler, sc.env.rpcEnv) with Driver {
  private val DefaultMaxFailures = 5
  // How long the tasks of a disconnected executor wait for its job's outcome before they run again.
  private val LossReasonSeconds = 15L

  private val id = "app-" + UUID.randomUUID.toString.replace("-", "").take(12)
  private val script = new LaunchScript(sc, id)
  script.check(try Api.job(parentJob) catch {
    case e: ApiException => throw new SparkException(
      s"""drover: cannot read the executor job "$parentJob": ${e.getMessage}. """ +
        s"Check that `drover job inspect $parentJob` works here.")
  })

  private val watchdog = new Watchdog
  private val pool =
    new ExecutorPool(this, watchdog, conf.getInt("spark.executor.maxNumFailures", DefaultMaxFailures).max(1))
  private val reconciler = ThreadUtils.newDaemonSingleThreadScheduledExecutor("drover-reconciler")
  // Separate, because the reconciler blocks while the servers are unreachable.
  private val timer = ThreadUtils.newDaemonSingleThreadScheduledExecutor("drover-timer")

  override def applicationId(): String = id

  override def start(): Unit = {
    super.start()
    if (!sc.env.securityManager.isAuthenticationEnabled()) {
      warn("spark.authenticate is off, so anyone who can reach the driver can run code in this application")
    }
    sc.addSparkListener(new SparkListener {
      override def onTaskEnd(end: SparkListenerTaskEnd): Unit = if (end.reason == Success) pool.taskSucceeded()
    })
    pool.target = SchedulerBackendUtils.getInitialTargetExecutorNumber(conf)
    reconciler.scheduleWithFixedDelay(() => reconcile(), 0, 1, SECONDS)
  }

  private def reconcile(): Unit = {
    try pool.reconcile()
    catch {
      case e: ApiException => warn(s"will retry a request: ${e.getMessage}")
      case NonFatal(e) => if (!reconciler.isShutdown) abort(e.toString)
    }
  }

  override def stop(): Unit = {
    reconciler.shutdown()
    timer.shutdownNow()
    try {
      reconciler.awaitTermination(10, SECONDS)
      super.stop()
    } finally watchdog.close()
  }

  override def doRequestTotalExecutors(totals: Map[ResourceProfile, Int]): Future[Boolean] = {
    pool.target = totals.values.sum
    Future.successful(true)
  }

  override def doKillExecutors(ids: Seq[String]): Future[Boolean] = {
    ids.foreach(pool.release)
    Future.successful(true)
  }

  override protected def createDriverEndpoint(): DriverEndpoint = new DriverEndpoint {
    // By default, Spark would blame the executor's tasks, even for a preemption.
    override def onDisconnected(address: RpcAddress): Unit = {
      for (executor <- addressToExecutorId.get(address) if disableExecutor(executor) && !timer.isShutdown) {
        val giveUp: Runnable = () => if (getExecutorIds().contains(executor)) {
          remove(executor, ExecutorProcessLost("the executor disconnected", causedByApp = false))
        }
        timer.schedule(giveUp, LossReasonSeconds, SECONDS)
      }
    }
  }

  override def request(executor: String): Dispatch = Api.request(parentJob, s"$id-$executor", script(executor))
  override def isConnected(executor: String): Boolean = isExecutorActive(executor)
  override def remove(executor: String, reason: ExecutorLossReason): Unit = removeExecutor(executor, reason)
  override def inform(message: String): Unit = logInfo(s"drover: $message")
  override def warn(message: String): Unit = logWarning(s"drover: $message")

  override def abort(message: String): Unit = {
    reconciler.shutdown()
    logError(s"drover: stopping the application: $message")
    try scheduler.error(s"drover: $message")
    catch { case _: SparkException => } // No stage is running that could fail with the message.
    finally sc.stopInNewThread()
  }
}
