import { declaredRpcs } from "@quorate/wire";
import { natsSubjectOf, OPERATIONS } from "./operations";

const declared = declaredRpcs();

describe("the table of operations", () => {
  it("has a row for each operation of the proto files, and no other rows", () => {
    expect(Object.keys(OPERATIONS).sort()).toEqual(declared.map(({ name }) => name).sort());
  });

  it("answers an operation by a stream exactly if its proto file says so", () => {
    const isWrong = declared.filter(({ name, requestStream, responseStream }) => {
      const { call, stream } = OPERATIONS[name] ?? {};
      return requestStream || responseStream ? call !== undefined : stream !== undefined;
    });
    expect(isWrong).toEqual([]);
  });

  it("has a method for each operation", () => {
    const lacking = Object.entries(OPERATIONS).filter(
      ([, { call, stream }]) => (call ?? stream) === undefined,
    );
    expect(lacking).toEqual([]);
  });

  it("gives no two operations one subject", () => {
    const subjects = Object.entries(OPERATIONS).flatMap((row) => natsSubjectOf(...row) ?? []);
    expect(subjects).toEqual([...new Set(subjects)]);
    expect(subjects).toContain("kv.deleterange");
    expect(subjects).toContain("lease.keepalive");
  });
});
