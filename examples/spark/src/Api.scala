// SPDX-License-Identifier: Apache-2.0
// Calls drover's HTTP API through the CLI, so that the CLI's environment variables and profile apply.
package org.apache.spark.scheduler.cluster.drover

import java.net.URLEncoder
import java.nio.charset.StandardCharsets.UTF_8
import java.util.Base64

import scala.util.Try

import com.fasterxml.jackson.databind.{JsonNode, ObjectMapper}

/** A failed call. Unless it was `refused`, it may have taken effect, and may succeed when it is repeated. */
final class ApiException(message: String, val status: Int, val refused: Boolean = false) extends Exception(message)

/** A request for one executor. Repeating it returns the same child job. */
final case class Dispatch(path: String, body: String)

final case class Run(job: String, status: String, ended: Boolean, exitCode: Int, description: String)

object Api {
  private val TimeoutSeconds = 30
  private val StatusLine = """(?m)^< (\d+) """.r
  private val Refusals = Set(400, 401, 403, 404)
  private lazy val json = new ObjectMapper

  def job(id: String): JsonNode = call("GET", s"/v1/job/${escape(id)}")
  def namespace(name: String): JsonNode = call("GET", s"/v1/namespace/${escape(name)}")

  /** Builds a request. `name` must be unique: it is the idempotency token, and part of the child's ID. */
  def request(parent: String, name: String, payload: String): Dispatch = Dispatch(
    s"/v1/job/${escape(parent)}/dispatch?idempotency_token=${escape(name)}",
    json.createObjectNode
      .put("IdPrefixTemplate", name)
      .put("Payload", Base64.getEncoder.encodeToString(payload.getBytes(UTF_8)))
      .toString)

  def dispatch(request: Dispatch): String = {
    def send() = call("PUT", request.path, request.body).path("DispatchedJobID").asText
    try send()
    catch {
      // The status of most refusals is 500, like that of an outage. A refusal recurs while the leader serves reads.
      case first: ApiException if first.status == 500 =>
        call("GET", request.path.substring(0, request.path.lastIndexOf("/dispatch?")))
        try send()
        catch {
          case e: ApiException if e.getMessage == first.getMessage =>
            throw new ApiException(e.getMessage, e.status, refused = true)
        }
    }
  }

  def run(job: String): Run = {
    try {
      val run = call("GET", s"/v1/run/${escape(job)}?brief=true")
      Run(job, run.path("Status").asText, run.path("Ended").asBoolean, run.path("ExitCode").asInt(-1),
        run.path("Description").asText)
    } catch {
      case e: ApiException if e.status == 404 => Run(job, "cancelled", ended = true, -1, "the job no longer exists")
    }
  }

  def cancel(job: String): Unit = {
    try call("PUT", s"/v1/run/${escape(job)}", """{"Action":"cancel"}""")
    catch { case e: ApiException if e.status == 404 => }
  }

  private def escape(text: String): String = URLEncoder.encode(text, "UTF-8").replace("+", "%20")

  private def call(method: String, path: String, body: String = ""): JsonNode = {
    val process = new ProcessBuilder(
      "timeout", TimeoutSeconds.toString, "drover", "operator", "api", "-verbose", "-X", method, path).start()
    // The body can contain the authentication secret, so it must not be an argument. If the CLI exits without reading
    // it, its own error is the one to report.
    Try(try process.getOutputStream.write(body.getBytes(UTF_8)) finally process.getOutputStream.close())
    val response = new String(process.getInputStream.readAllBytes(), UTF_8)
    val errors = new String(process.getErrorStream.readAllBytes(), UTF_8)
    val status = StatusLine.findFirstMatchIn(errors).fold(0)(_.group(1).toInt)
    process.waitFor() match {
      case 0 => json.readTree(response)
      case 124 => throw new ApiException(s"no response within $TimeoutSeconds s", 0)
      case 127 => throw new ApiException("the program drover is not on the driver's PATH", 0)
      case _ if status == 0 => throw new ApiException(errors.trim, 0)
      case _ => throw new ApiException(s"${response.trim} (HTTP $status)", status, Refusals(status))
    }
  }
}
