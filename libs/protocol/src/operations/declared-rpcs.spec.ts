import { Type } from "protobufjs/light";
import { declaredRpcs, fieldsByMessage, rpcSchemaOf } from "./declared-rpcs";
import { findMessageType } from "../json/json-schema";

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
      "quorate.api.v1.Quotas",
      "quorate.api.v1.Sites",
      "quorate.api.v1.Tokens",
      "quorate.api.v1.Witness",
      "v3electionpb.Election",
      "v3lockpb.Lock",
    ]);
  });
});

describe("rpcSchemaOf", () => {
  it.each([
    ["etcdserverpb.KV/Range", "etcdserverpb.RangeRequest", "etcdserverpb.RangeResponse", false, false],
    [
      "etcdserverpb.Auth/UserAdd",
      "etcdserverpb.AuthUserAddRequest",
      "etcdserverpb.AuthUserAddResponse",
      false,
      false,
    ],
    ["etcdserverpb.Watch/Watch", "etcdserverpb.WatchRequest", "etcdserverpb.WatchResponse", true, true],
    [
      "v3electionpb.Election/Observe",
      "v3electionpb.LeaderRequest",
      "v3electionpb.LeaderResponse",
      false,
      true,
    ],
  ])("knows the messages of %s", (name, request, response, requestStream, responseStream) => {
    expect(rpcSchemaOf(name)).toEqual({ request, response, requestStream, responseStream });
  });

  it("refuses names that the protos don't define", () => {
    expect(() => rpcSchemaOf("etcdserverpb.KV/Increment")).toThrow(
      "no such method: etcdserverpb.KV/Increment",
    );
    expect(() => rpcSchemaOf("etcdserverpb.Queue/Push")).toThrow("no such");
  });
});

describe("fieldsByMessage", () => {
  it("finds the same messages and fields as the reflection of protobufjs", () => {
    for (const name of declaredRpcs().flatMap(({ request, response }) => [request, response])) {
      const types = new Set([findMessageType(name)]);
      for (const { fieldsArray } of types)
        for (const { resolvedType } of fieldsArray) if (resolvedType instanceof Type) types.add(resolvedType);
      const fields = [...types].map((type) => [type.name, Object.keys(type.fields)] as const);
      expect(fieldsByMessage([name])).toEqual(Object.fromEntries(fields));
    }
  });
});
