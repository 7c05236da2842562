// SPDX-License-Identifier: Apache-2.0
// A separate process that cancels the executors' jobs when the driver stops or is killed.
package org.apache.spark.scheduler.cluster.drover

import java.io.{File, PrintStream}
import java.lang.ProcessBuilder.Redirect
import java.util.concurrent.TimeUnit

import scala.collection.mutable
import scala.concurrent.duration._
import scala.io.Source

/** Starts the process, and reports each executor to it through a pipe. The end of the pipe is its signal to act. */
final class Watchdog {
  private val process = {
    val jar = new File(getClass.getProtectionDomain.getCodeSource.getLocation.toURI)
    // In its own session, it does not receive the signals for the driver's terminal or process group.
    val builder = new ProcessBuilder("setsid", s"${sys.props("java.home")}/bin/java",
      "-Xmx64m", "-XX:+UseSerialGC", "-XX:-UsePerfData",
      "-cp", s"$jar:${sys.props("java.class.path")}", getClass.getName + "Main")
    // The driver's options, such as a heap size or a debugging port, could keep this JVM from starting.
    Seq("JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "_JAVA_OPTIONS").foreach(builder.environment.remove)
    builder.redirectOutput(Redirect.DISCARD).redirectError(Redirect.INHERIT).start()
  }
  private val pipe = new PrintStream(process.getOutputStream, true, "UTF-8")

  /** Must precede the request, since the driver can die before it learns the job's ID. */
  def dispatching(id: String, request: Dispatch): Unit = send("dispatching", id, request.path, request.body)
  def dispatched(id: String, job: String): Unit = send("dispatched", id, job)
  def ended(id: String): Unit = send("ended", id)

  /** Cancels all jobs. If the cluster is unreachable, returns while the process keeps trying. */
  def close(): Unit = {
    pipe.close()
    process.waitFor(30, TimeUnit.SECONDS)
  }

  private def send(fields: String*): Unit = pipe.println(fields.mkString("", "\t", "\t."))
}

object WatchdogMain {
  private val RetryFor = 10.minutes

  def main(args: Array[String]): Unit = {
    val jobs = mutable.LinkedHashMap[String, Either[Dispatch, String]]()
    for (line <- Source.fromInputStream(System.in, "UTF-8").getLines()) line.split('\t') match {
      case Array("dispatching", id, path, body, ".") => jobs(id) = Left(Dispatch(path, body))
      case Array("dispatched", id, job, ".") => jobs(id) = Right(job)
      case Array("ended", id, ".") => jobs -= id
      case _ => // The driver died in the middle of the line.
    }
    val deadline = RetryFor.fromNow
    // The newest go first, because they may be queued. Those that run also exit by themselves.
    for (job <- jobs.values.toList.reverse) cancel(job, deadline)
  }

  @annotation.tailrec
  private def cancel(job: Either[Dispatch, String], deadline: Deadline): Unit = {
    val error = try { Api.cancel(job.fold(Api.dispatch, identity)); None } catch { case e: ApiException => Some(e) }
    error match {
      case Some(e) if !e.refused && deadline.hasTimeLeft() =>
        Thread.sleep(2000)
        cancel(job, deadline)
      case Some(e) if e.refused && job.isLeft => // The driver has reported this already.
      case Some(e) =>
        System.err.println(s"drover: cannot cancel ${job.getOrElse("an executor")}: ${e.getMessage}. " +
          "Look for it in `drover queue`, and stop it.")
      case None =>
    }
  }
}
