# What this version does not act on yet.
server {
  redundancy_zone = "rack-1"
}
vault {
  connection_retry_interval = "30s"
}
