import { TestHttpApi } from "../../../testing/test-http-api";

const put = JSON.stringify({ key: "aw==" });

describe("the pages of a gateway", () => {
  let api: TestHttpApi;

  beforeEach(async () => {
    api = await TestHttpApi.start();
  });

  afterEach(async () => {
    await api[Symbol.asyncDispose]();
  });

  it("show versions whose parts are integers", async () => {
    const { text } = await api.get("/version");
    const versions = JSON.parse(text) as Record<string, string>;
    expect(Object.keys(versions)).toEqual(["etcdserver", "etcdcluster", "storage"]);
    for (const version of Object.values(versions)) expect(version).toMatch(/^\d+\.\d+\.\d+$/);
  });

  it.each([
    ["GET", "/nothing", 404, "404 page not found\n"],
    ["GET", "/v3alpha/kv/range", 404, "404 page not found\n"],
    ["POST", "/version", 405, "Method Not Allowed\n"],
    ["PUT", "/health", 405, "Method Not Allowed\n"],
    ["GET", "/livez/linearizable_read", 404, "404 page not found\n"],
  ])("answer %s %s with %d", async (method, path, status, text) => {
    const response = await fetch(api.url + path, { method });
    expect([response.status, await response.text()]).toEqual([status, text]);
    if (status === 405) expect(response.headers.get("allow")).toBe("GET");
  });

  it("are healthy while reads are answered", async () => {
    expect((await api.get("/health")).text).toBe('{"health":"true","reason":""}');
    expect((await api.get("/livez")).text).toBe("ok\n");
    expect((await api.get("/readyz?verbose")).text).toBe(
      "[+]data_corruption ok\n[+]serializable_read ok\n[+]linearizable_read ok\n[+]non_learner ok\n" +
        "[+]broker_connection ok\n[+]not_stopping ok\n[+]caught_up ok\nok\n",
    );
    expect((await api.get("/livez?verbose")).text).toBe("[+]serializable_read ok\nok\n");
    expect((await api.get("/readyz/linearizable_read")).text).toBe("ok\n");
    expect((await api.get("/readyz?exclude=nothing&exclude=non_learner&verbose=true")).text).not.toMatch(
      /non_learner/,
    );
  });

  it("are alive but not healthy without a leader", async () => {
    await api.losesLeader(6);
    const { status, text } = await api.get("/health");
    expect([status, text]).toEqual([503, '{"health":"false","reason":"RAFT NO LEADER"}']);
    expect((await api.get("/health?serializable=true")).text).toBe('{"health":"true","reason":""}');
    expect((await api.get("/livez")).text).toBe("ok\n");
    expect((await api.get("/metrics")).text).toMatch(/^etcd_server_has_leader 0$/m);
  });

  it("are not healthy while an alarm is active that the request doesn't exclude, and not ready while it is CORRUPT", async () => {
    const [home] = api.parts.nodes;
    home.alarms = [{ type: "no-space", memberId: 1n }];
    expect((await api.get("/health")).text).toBe('{"health":"false","reason":"ALARM NOSPACE"}');
    expect((await api.get("/health?exclude=CORRUPT")).status).toBe(503);
    expect((await api.get("/health?exclude=NOSPACE")).status).toBe(200);
    expect((await api.get("/readyz")).status).toBe(200);

    home.alarms = [...home.alarms, { type: "corrupt", memberId: 0n }];
    expect((await api.get("/health?exclude=NOSPACE")).text).toMatch(/ALARM CORRUPT/);
    expect((await api.get("/readyz")).text).toMatch(
      /^\[-\]data_corruption failed: alarm CORRUPT is active$/m,
    );
    expect((await api.get("/livez")).status).toBe(200);
    expect((await api.get("/metrics")).text).toMatch(
      /^etcd_debugging_server_alarms\{server_id="0",alarm_type="CORRUPT"\} 1$/m,
    );
  });

  it("stay healthy and ready while one of three members is CORRUPT, but not while two are", async () => {
    const [home] = api.parts.nodes;
    home.alarms = [{ type: "corrupt", memberId: 3n }];
    expect((await api.get("/health")).status).toBe(200);
    expect((await api.get("/readyz")).status).toBe(200);
    expect((await api.get("/metrics")).text).toMatch(/server_id="3",alarm_type="CORRUPT"\} 1$/m);
    home.alarms = [...home.alarms, { type: "corrupt", memberId: 2n }];
    expect((await api.get("/health")).status).toBe(503);
    expect((await api.get("/readyz")).status).toBe(503);
  });

  it("list the checks that fail, except excluded ones", async () => {
    api.parts.gateway.close(); // all reads are refused from here on
    const unhealthy = await api.get("/health?serializable=true");
    expect([unhealthy.status, unhealthy.text]).toEqual([
      503,
      '{"health":"false","reason":"RANGE ERROR:etcdserver: server stopped"}',
    ]);
    const notReady = await api.get("/readyz");
    expect([notReady.status, notReady.text]).toEqual([
      503,
      "[+]data_corruption ok\n[-]serializable_read failed: etcdserver: server stopped\n" +
        "[-]linearizable_read failed: etcdserver: server stopped\n[+]non_learner ok\n" +
        "[+]broker_connection ok\n[+]not_stopping ok\n[+]caught_up ok\n",
    ]);
    expect((await api.get("/readyz?exclude=serializable_read&exclude=linearizable_read")).text).toBe("ok\n");
  });

  it("are alive without a broker, because a restart would not help, and at once not ready", async () => {
    api.parts.network.disconnect("gateway");
    const { status, text } = await api.get("/readyz");
    expect(status).toBe(503);
    expect(text).toMatch(/^\[-\]linearizable_read failed: no connection to a broker$/m);
    expect(text).toMatch(/^\[-\]broker_connection failed: no connection to a broker$/m);
    expect((await api.get("/health")).text).toMatch(/no connection to a broker/);
    expect((await api.get("/livez")).text).toBe("ok\n");
    api.parts.network.reconnect("gateway");
    expect((await api.get("/readyz")).text).toBe("ok\n");
  });

  it("are not ready after the signal to end, while requests are still served", async () => {
    api.stopNotice.beginShutdown();
    expect((await api.get("/readyz")).text).toMatch(
      /^\[-\]not_stopping failed: this process was asked to end$/m,
    );
    expect((await api.get("/health")).text).toBe('{"health":"false","reason":"STOPPING"}');
    expect((await api.get("/livez")).text).toBe("ok\n");
    expect((await api.post("/v3/kv/put", put)).status).toBe(200);
  });

  it("are not ready while the member in the same process is not", async () => {
    api.memberFault = "5000 entries behind the leader";
    expect((await api.get("/readyz")).text).toMatch(
      /^\[-\]caught_up failed: 5000 entries behind the leader$/m,
    );
    expect((await api.get("/readyz/caught_up")).status).toBe(503);
    expect((await api.get("/readyz?exclude=caught_up")).status).toBe(200);
    expect((await api.get("/livez")).status).toBe(200);
  });

  it("count calls by method and code, and show the home member's state", async () => {
    await api.post("/v3/kv/put", put);
    await api.post("/v3/kv/range", "{}");
    await api.post("/v3/kv/put", "{");
    await api.get("/health");
    const { text, headers } = await api.get("/metrics");
    expect(headers.get("content-type")).toBe("text/plain; version=0.0.4; charset=utf-8");
    const kv = 'grpc_type="unary",grpc_service="etcdserverpb.KV"';
    expect(text.split("\n")).toEqual(
      expect.arrayContaining([
        "etcd_server_has_leader 1",
        "etcd_server_is_leader 1",
        `grpc_server_started_total{${kv},grpc_method="Put"} 2`,
        `grpc_server_handled_total{${kv},grpc_method="Put",grpc_code="OK"} 1`,
        `grpc_server_handled_total{${kv},grpc_method="Put",grpc_code="InvalidArgument"} 1`,
        `grpc_server_handled_total{${kv},grpc_method="Range",grpc_code="InvalidArgument"} 1`,
        `grpc_server_handling_seconds_count{${kv},grpc_method="Put"} 2`,
        'etcd_server_request_duration_seconds_count{success="true",type="Put"} 1',
        'etcd_server_request_duration_seconds_bucket{success="false",type="Put",le="8.192"} 1',
        'quorate_gateway_batches_total{kind="write"} 1',
        "etcd_debugging_mvcc_current_revision 7",
        "etcd_mvcc_db_total_size_in_bytes 1024",
        "quorate_db_size_on_disk_bytes 4096",
        "etcd_mvcc_db_total_size_in_use_in_bytes 1024",
        `etcd_server_quota_backend_bytes ${2 ** 30}`,
        "etcd_server_health_success 1",
      ]),
    );
  });

  it("times a transaction that only reads apart from one that writes", async () => {
    const range = '{"success":[{"request_range":{"key":"aw=="}}]}';
    for (const body of [range, range, range.replace("request_range", "request_put")])
      await api.post("/v3/kv/txn", body);
    const { text } = await api.get("/metrics");
    expect(text).toContain('etcd_server_request_duration_seconds_count{success="true",type="ReadonlyTxn"} 2');
    expect(text).toContain('etcd_server_request_duration_seconds_count{success="true",type="Txn"} 1');
  });
});
