# SPDX-License-Identifier: Apache-2.0
# A web server in a JVM. Java 11 and later can run a source file, so nothing has to be downloaded. For your own program,
# set jar_path, or class and class_path. The driver derives the heap size from the memory.
job "hello-java" {
  group "hello-java" {
    network {
      port "http" {}
    }

    task "hello-java" {
      driver = "java"

      config {
        class       = "local/Hello.java"
        jvm_options = ["-XX:+UseSerialGC"]
        args        = ["${NOMAD_PORT_http}"]
      }

      template {
        destination = "local/Hello.java"
        data        = <<-EOT
          import com.sun.net.httpserver.HttpServer;
          import java.net.InetSocketAddress;

          public class Hello {
            public static void main(String[] args) throws Exception {
              var server = HttpServer.create(new InetSocketAddress(Integer.parseInt(args[0])), 0);
              server.createContext("/", exchange -> {
                exchange.sendResponseHeaders(200, 0);
                exchange.getResponseBody().write("Hello from Java\n".getBytes());
                exchange.close();
              });
              server.start();
            }
          }
        EOT
      }

      kill_signal = "SIGTERM"

      resources {
        cpu    = 100
        memory = 256
      }
    }
  }
}
