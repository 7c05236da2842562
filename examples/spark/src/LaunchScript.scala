// SPDX-License-Identifier: Apache-2.0
// Writes the shell script that starts an executor, which is the payload of its job.
package org.apache.spark.scheduler.cluster.drover

import com.fasterxml.jackson.databind.JsonNode

import org.apache.spark.{SecurityManager, SparkConf, SparkContext, SparkException}
import org.apache.spark.internal.config
import org.apache.spark.rpc.RpcEndpointAddress
import org.apache.spark.scheduler.cluster.CoarseGrainedSchedulerBackend
import org.apache.spark.util.Utils

final class LaunchScript(sc: SparkContext, appId: String) {
  private val conf = sc.conf
  private val gpus = conf.getInt("spark.executor.resource.gpu.amount", 0)

  /** Fails if the job cannot run executors of the configured size. Warns if it lacks a shared volume. */
  def check(job: JsonNode): Unit = {
    def fail(problem: String): Nothing = throw new SparkException(s"drover: job ${job.path("ID")} $problem")
    val task = job.at("/TaskGroups/0/Tasks")
    val executor = (0 until task.size).map(task.get).find(_.hasNonNull("DispatchPayload"))
      .filter(_ => job.hasNonNull("ParameterizedJob"))
      .getOrElse(fail("takes no dispatch payload; expected a job like examples/spark/executor.nomad.hcl"))
    val memory = executor.at("/Resources/MemoryMB").asInt.max(executor.at("/Resources/MemoryMaxMB").asInt)
    if (memory <= sc.executorMemory) {
      fail(s"has $memory MB of memory; expected more than the ${sc.executorMemory} MB of spark.executor.memory")
    }
    val devices = executor.at("/Resources/Devices")
    val found = (0 until devices.size).map(devices.get(_).path("Count").asInt).sum
    if (found < gpus) fail(s"has $found GPUs; expected the $gpus of spark.executor.resource.gpu.amount")
    val namespace = job.path("Namespace").asText
    val mounted = executor.path("VolumeMounts").findValuesAsText("Destination")
    Api.namespace(namespace).at("/Runs/Volumes").findValuesAsText("Path").forEach { path =>
      if (!mounted.contains(path)) {
        System.err.println(s"drover: warning: job ${job.path("ID")} does not mount the shared volume at $path, " +
          "so executors cannot read or save files there; register it with " +
          s"""-var namespace="$$(drover namespace inspect $namespace)"""")
      }
    }
  }

  def apply(id: String): String = {
    // Other users of a node can read a process's arguments, but not its environment.
    val secret = Option(sc.env.securityManager.getSecretKey()).map(SecurityManager.ENV_AUTH_SECRET -> _)
    val exports = (sc.executorEnvs ++ secret).map { case (name, value) => s"export ${quote(s"$name=$value")}" }
    val libraries = conf.get(config.EXECUTOR_LIBRARY_PATH)
      .map(path => "export LD_LIBRARY_PATH=" + quote(path) + "${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}")
    val classPath = conf.get(config.EXECUTOR_CLASS_PATH).fold("")(path => quote(path + ":"))
    val options = s"-Xmx${sc.executorMemory}m" +: (lostDriverDefaults ++
      Utils.sparkJavaOpts(conf, SparkConf.isExecutorStartupConf) ++
      Utils.splitCommandString(Utils.substituteAppNExecIds(conf.get("spark.executor.extraJavaOptions", ""), appId, id)))
    val driverUrl = RpcEndpointAddress(
      conf.get(config.DRIVER_HOST_ADDRESS), conf.get(config.DRIVER_PORT), CoarseGrainedSchedulerBackend.ENDPOINT_NAME)
    val arguments = Seq("--driver-url", driverUrl.toString, "--app-id", appId, "--executor-id", id,
      "--cores", conf.get(config.EXECUTOR_CORES).toString, "--resourcesFile", "resources.json")

    (Seq(
      "set -eu",
      """cd "$NOMAD_TASK_DIR"""",
      """export SPARK_LOCAL_DIRS="$NOMAD_TASK_DIR" SPARK_LOCAL_IP="${NOMAD_ALLOC_IP_blocks:-$NOMAD_IP_blocks}"""",
      s"echo ${quote(resources)} >resources.json") ++ exports ++ libraries :+ Seq(
      """exec "${JAVA_HOME:+$JAVA_HOME/bin/}java"""",
      "-cp " + classPath + """"${SPARK_CONF_DIR:-$SPARK_HOME/conf}:$SPARK_HOME/jars/*"""",
      options.map(quote).mkString(" "),
      """-Dspark.blockManager.port="$NOMAD_PORT_blocks"""",
      "org.apache.spark.executor.CoarseGrainedExecutorBackend",
      """--hostname "$NOMAD_IP_blocks" --bind-address "$SPARK_LOCAL_IP"""",
      arguments.map(quote).mkString(" ")).mkString(" ")).mkString("", "\n", "\n")
  }

  /** Limits how long an executor holds its resources if the driver's machine is lost. The user's settings win. */
  private def lostDriverDefaults: Seq[String] = {
    // After this many missed heartbeats, a live driver has given up on the executor too.
    val heartbeats = conf.getTimeAsSeconds("spark.network.timeout", "120s") * 1000 /
      conf.get(config.EXECUTOR_HEARTBEAT_INTERVAL)
    Seq(s"-Dspark.executor.heartbeat.maxFailures=${heartbeats.max(3)}", "-Dspark.rpc.io.connectionCreationTimeout=15s")
  }

  /** Lists the GPUs for Spark's scheduler. A task's visible devices are numbered from 0. */
  private def resources: String = {
    val addresses = (0 until gpus).map("\"" + _ + "\"").mkString(",")
    if (gpus == 0) "[]"
    else s"""[{"id":{"componentName":"spark.executor","resourceName":"gpu"},"addresses":[$addresses]}]"""
  }

  private def quote(word: String): String = "'" + word.replace("'", "'\\''") + "'"
}
