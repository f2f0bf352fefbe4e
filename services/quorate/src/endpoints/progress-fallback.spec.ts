import { utf8 } from "@quorate/base";
import { GrpcCode, type GrpcConnection } from "@quorate/grpc";
import { etcdserverpb, mvccpb } from "@quorate/protocol";
import { hasReliableProgress, isSelectedBy } from "./progress-fallback";

const responding = (code: number, version = ""): Pick<GrpcConnection, "call"> => ({
  call: (_path, _request, _options, done) =>
    done({ code, message: "" }, etcdserverpb.StatusResponse.encode({ version }).finish()),
});

describe("progress is reliable", () => {
  it.each([
    ["3.3.27", false],
    ["3.4.30", false],
    ["3.4.31", true],
    ["3.5.12", false],
    ["3.5.13", true],
    ["3.6.0-rc.1", true],
    ["4.0.0", true],
    ["", false],
  ])("at a server of version '%s': %s", async (version, expected) => {
    expect(await hasReliableProgress(responding(0, version), undefined)).toBe(expected);
  });

  it("at a server that refuses to tell its version, but not at one that doesn't answer", async () => {
    expect(await hasReliableProgress(responding(GrpcCode.PERMISSION_DENIED), undefined)).toBe(true);
    expect(await hasReliableProgress(responding(GrpcCode.DEADLINE_EXCEEDED), undefined)).toBe(false);
  });
});

describe("the client's filter", () => {
  const { PUT, DELETE } = mvccpb.Event.EventType;
  const selected = (end: string | undefined, type = PUT, filters = {}): string => {
    const range = { key: utf8("b"), rangeEnd: end === undefined ? undefined : utf8(end) };
    const selection = { range, noPut: false, noDelete: false, ...filters };
    return ["a", "b", "bb", "c"]
      .filter((key) => isSelectedBy(selection, { type, kv: { key: utf8(key) } }))
      .join(" ");
  };

  it("selects one key, a range, or all keys from the first one", () => {
    expect([selected(undefined), selected("c"), selected("\0")]).toEqual(["b", "b bb", "b bb c"]);
  });

  it("leaves out puts or deletes", () => {
    expect([PUT, DELETE].map((type) => selected("c", type, { noPut: true }))).toEqual(["", "b bb"]);
    expect([PUT, DELETE].map((type) => selected("c", type, { noDelete: true }))).toEqual(["b bb", ""]);
  });
});
