import { parseGrpcContext } from "./call";

describe("headers of gRPC", () => {
  it.each([
    ["5S", 5000],
    ["1H", 3_600_000],
    ["2500000u", 2500],
    ["7m", 7],
  ])("read the timeout %s as %d ms", (header, timeoutMs) => {
    expect(parseGrpcContext({ "grpc-timeout": header })).toMatchObject({ timeoutMs, requireLeader: false });
  });

  it.each(["5", "S", "123456789S", "-1S", "1.5S"])("refuse a timeout of %s", (header) => {
    expect(parseGrpcContext({ "grpc-timeout": header })).toBe(`invalid grpc-timeout: ${header}`);
  });

  it("carry the caller's terms: deadline, leader, token and trace", () => {
    const headers = { hasleader: "true", traceparent: "00-1-2-01", token: "t" };
    expect(parseGrpcContext(headers)).toMatchObject({
      timeoutMs: Infinity,
      requireLeader: true,
      traceparent: "00-1-2-01",
      token: "t",
    });
    expect(parseGrpcContext({ authorization: "Bearer t" })).toMatchObject({ token: "t" });
    expect(parseGrpcContext({ token: "t, t" })).toMatchObject({ token: "t" });
  });
});
