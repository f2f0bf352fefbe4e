import { declaredRpcs, messageClassOf, rpcSchemaOf } from "./declared-rpcs";
import { natsSubjectOf, operationForSubject, operationNames, OPERATIONS } from "./operations";

describe("the table of operations", () => {
  it("has a row for each operation of the proto files, and no other rows", () => {
    expect(operationNames().sort()).toEqual(
      declaredRpcs()
        .map(({ name }) => name)
        .sort(),
    );
  });

  it("gives no two operations one subject", () => {
    const subjects = operationNames().flatMap((name) => natsSubjectOf(name) ?? []);
    expect(subjects).toEqual([...new Set(subjects)]);
    expect(operationForSubject("kv.deleterange")).toBe("etcdserverpb.KV/DeleteRange");
    expect(operationForSubject("lease.keepalive")).toBe("etcdserverpb.Lease/LeaseKeepAlive");
  });

  it("logs only fields that the request has, and no password", () => {
    const wrong = operationNames().flatMap((name) => {
      const request = messageClassOf(rpcSchemaOf(name).request).decode(new Uint8Array());
      return Object.values(OPERATIONS[name].logs ?? {})
        .filter((field) => !(field in request) || /password/i.test(field))
        .map((field) => `${name}: ${field}`);
    });
    expect(wrong).toEqual([]);
  });
});
