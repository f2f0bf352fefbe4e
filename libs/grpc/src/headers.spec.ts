import type { IncomingHttpHeaders } from "node:http2";
import { encodeStatusMessage, trailersOf, readGrpcStatus } from "./headers";

describe("headers of gRPC", () => {
  it("carry texts as percent-encoded UTF-8", () => {
    expect(encodeStatusMessage("etcdserver: 100% of ä key\n")).toBe("etcdserver: 100%25 of %C3%A4 key%0A");
    expect(encodeStatusMessage("\ud800")).toBe("%EF%BF%BD");
    expect(encodeStatusMessage(" unknown service  ")).toBe("%20unknown service%20%20");
    expect(trailersOf({ code: 0, message: "" })).toEqual({ "grpc-status": "0" });
  });

  it("are read as they were written", () => {
    const status = { code: 3, message: " 100% of ä key\n" };
    expect(readGrpcStatus(trailersOf(status) as IncomingHttpHeaders)).toEqual(status);
    expect(readGrpcStatus({ ":status": "200" })).toBeUndefined();
    expect(readGrpcStatus({ ":status": "404" })).toEqual({
      code: 12,
      message: "the server answers with HTTP status 404",
    });
  });
});
