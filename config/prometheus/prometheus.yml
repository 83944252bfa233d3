# A Prometheus configuration for a kq cluster. List every node, including those that are only controllers.
#
# kqd serves metrics on loopback by default. To reach them from another host, set `metrics_port = 9644` under [global]
# in cluster.toml and run `kq cluster apply`, or set http.listener=:9644 in server.properties.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  # alerts.yml and the Grafana dashboard select the job "kq", and distinguish clusters by the label "cluster".
  - job_name: kq
    # A secured cluster needs these lines. "TLS and logins" in docs/monitoring.md creates the user and the two files.
    # scheme: https
    # tls_config:
    #   ca_file: kq-ca.pem
    # basic_auth:
    #   username: prometheus
    #   password_file: kq-password
    static_configs:
      - targets: ["kq1:9644", "kq2:9644", "kq3:9644"]
        labels:
          cluster: prod
