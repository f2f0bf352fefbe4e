import { concatBytes, utf8 } from "@quorate/base";
import { etcdserverpb } from "./messages";

describe("a oneof", () => {
  const { Compare } = etcdserverpb;
  const encoded = (compare: etcdserverpb.Compare.$Properties): Uint8Array =>
    Uint8Array.from(Compare.encode(compare).finish());

  it("keeps only its last field in a message, and leaves the fields around it", () => {
    const parts = [{ key: utf8("k"), version: 3 }, { value: utf8("v") }, { modRevision: 5 }].map(encoded);
    const decoded = Compare.decode(concatBytes(parts));
    expect(decoded.targetUnion).toBe("modRevision");
    expect(Object.keys(decoded)).toEqual(["key", "modRevision"]);
  });
});
