import { declaredRpcs, natsSubjectOf, operationNames, type OperationName } from "@quorate/protocol";
import { HANDLERS } from "./handlers";

describe("the handlers of operations", () => {
  it("answer by a stream exactly if the proto file says so", () => {
    const isWrong = declaredRpcs().filter(({ name, requestStream, responseStream }) => {
      const { call, stream } = HANDLERS[name as OperationName];
      const isStream = requestStream || responseStream;
      return (call === undefined) !== isStream || (stream !== undefined) !== isStream;
    });
    expect(isWrong).toEqual([]);
  });

  it("answer each operation that has a subject", () => {
    const withSubject = operationNames().filter((name) => natsSubjectOf(name) !== undefined);
    expect(
      withSubject.filter((name) => (HANDLERS[name].natsCall ?? HANDLERS[name].call) === undefined),
    ).toEqual([]);
  });
});
