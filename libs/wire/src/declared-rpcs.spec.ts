import { declaredRpcs } from "./declared-rpcs";

describe("declaredRpcs", () => {
  const rpcs = new Map(declaredRpcs().map((rpc) => [rpc.name, rpc]));

  it("tells an operation's messages, streams and paths", () => {
    expect(rpcs.get("etcdserverpb.Maintenance/Snapshot")).toEqual({
      name: "etcdserverpb.Maintenance/Snapshot",
      request: "etcdserverpb.SnapshotRequest",
      response: "etcdserverpb.SnapshotResponse",
      requestStream: false,
      responseStream: true,
      httpPaths: ["/v3/maintenance/snapshot"],
    });
  });

  it("lists the additional paths of an operation after its first one", () => {
    expect(rpcs.get("etcdserverpb.Lease/LeaseLeases")?.httpPaths).toEqual([
      "/v3/lease/leases",
      "/v3/kv/lease/leases",
    ]);
  });

  it("gives no path to an operation without the option", () => {
    expect(rpcs.get("etcdserverpb.KV/RangeStream")?.httpPaths).toEqual([]);
  });

  it("finds the services of all packages", () => {
    const services = new Set([...rpcs.keys()].map((name) => name.split("/")[0]));
    expect([...services].sort()).toEqual([
      "etcdserverpb.Auth",
      "etcdserverpb.Cluster",
      "etcdserverpb.KV",
      "etcdserverpb.Lease",
      "etcdserverpb.Maintenance",
      "etcdserverpb.Watch",
      "grpc.health.v1.Health",
      "quorate.api.v1.Inspection",
      "quorate.api.v1.Tokens",
      "v3electionpb.Election",
      "v3lockpb.Lock",
    ]);
  });
});
