# Metrics, traces and a dashboard, beside either topology:
#
#   OTEL_EXPORTER_OTLP_ENDPOINT=http://otel-collector:4318 \
#     docker compose -f stacked.yaml -f observability.yaml up --detach     Grafana: http://127.0.0.1:3000

x-watcher: &watcher
  restart: unless-stopped
  networks: [quorate]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  logging:
    options:
      max-size: 10m
      max-file: "5"

services:
  otel-collector:
    <<: *watcher
    # This distribution has the connector that makes metrics from spans.
    image: ${OTEL_COLLECTOR_IMAGE:-otel/opentelemetry-collector-contrib:0.128.0}
    command: ["--config=/etc/otel-collector.yaml"]
    volumes: ["./observability/otel-collector.yaml:/etc/otel-collector.yaml:ro"]

  prometheus:
    <<: *watcher
    image: ${PROMETHEUS_IMAGE:-prom/prometheus:v3.4.1}
    command:
      - --config.file=/etc/prometheus/prometheus.yaml
      - --storage.tsdb.path=/prometheus
      - --storage.tsdb.retention.time=15d
    volumes:
      - ./observability/prometheus.yaml:/etc/prometheus/prometheus.yaml:ro
      - ./observability/alerts.yaml:/etc/prometheus/alerts.yaml:ro
      - prometheus:/prometheus
    ports: ["127.0.0.1:${PROMETHEUS_PORT:-9090}:9090"]

  grafana:
    <<: *watcher
    image: ${GRAFANA_IMAGE:-grafana/grafana:12.0.1}
    depends_on: [prometheus]
    environment:
      # Everybody who reaches the port may read. Changes need the administrator's password.
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_SECURITY_ADMIN_PASSWORD: ${GRAFANA_PASSWORD:-admin}
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/quorate.json
    volumes:
      - ./observability/grafana/datasources.yaml:/etc/grafana/provisioning/datasources/quorate.yaml:ro
      - ./observability/grafana/dashboards.yaml:/etc/grafana/provisioning/dashboards/quorate.yaml:ro
      - ./observability/grafana/quorate.json:/etc/grafana/dashboards/quorate.json:ro
      - ./observability/grafana/traces.json:/etc/grafana/dashboards/traces.json:ro
      - grafana:/var/lib/grafana
    ports: ["127.0.0.1:${GRAFANA_PORT:-3000}:3000"]

networks:
  quorate:

volumes:
  prometheus:
  grafana:
