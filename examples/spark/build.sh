#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Builds drover's cluster manager for Spark, with the Scala compiler that is part of Spark. Needs java and python3.
# The jar works with the Spark version that built it. See docs/jobs/frameworks.md.
set -eu
[ $# = 1 ] || { echo "usage: sh build.sh OUTPUT.jar" >&2; exit 2; }
home=${SPARK_HOME:-$(python3 -c 'import pyspark; print(pyspark.__path__[0])' 2>/dev/null || :)}
if [ -z "$home" ] || [ ! -d "$home/jars" ]; then
    echo "build.sh: found no Spark${home:+ in $home}; set SPARK_HOME, or install pyspark" >&2
    exit 1
fi
classes=$(mktemp -d)
trap 'rm -rf "$classes"' EXIT

"${JAVA_HOME:+$JAVA_HOME/bin/}java" -XX:TieredStopAtLevel=1 -cp "$home/jars/*" scala.tools.nsc.Main -usejavacp \
    -d "$classes" "$(dirname "$0")"/src/*.scala
mkdir -p "$classes/META-INF/services"
echo org.apache.spark.scheduler.cluster.drover.ClusterManager \
    >"$classes/META-INF/services/org.apache.spark.scheduler.ExternalClusterManager"
python3 -m zipfile -c "$1" "$classes/META-INF" "$classes/org"
