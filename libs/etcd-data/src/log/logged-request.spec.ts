import { decodeLoggedCaller, decodeLoggedRequest, decodeMemberAttributes } from "./logged-request";

const bytes = (hex: string): Buffer => Buffer.from(hex.replaceAll(" ", ""), "hex");
/** Field 100, with the user "al" and the auth revision 7. */
const HEADER = "a206 06 1202616c 1807";
const V2 = "0801 1203505554 1a022f61 220162 2800 3800";

describe("a request in etcd's log", () => {
  it.each<[string, string, object]>([
    ["the entry of a new leader", "", { kind: "nothing" }],
    ["a put", `0801 2203 0a0161 ${HEADER}`, { kind: "put", data: bytes("0a0161") }],
    ["a change without fields", `${HEADER} c23e 00`, { kind: "auth-enable" }],
    ["a read", `1a00 ${HEADER}`, { kind: "nothing" }],
    ["a request of a later etcd", `${HEADER} 6200`, { kind: "unknown", field: 12 }],
    ["a request of etcd 2", V2, { kind: "v2", method: "PUT", path: "/a", value: "b" }],
    ["a wrapped request of etcd 2", `1212 ${V2}`, { kind: "v2", method: "PUT", path: "/a", value: "b" }],
  ])("may be %s", (_what, hex, expected) => {
    expect(decodeLoggedRequest(bytes(hex))).toMatchObject(expected);
  });

  it("names its caller, and the member whose attributes it sets", () => {
    expect(decodeLoggedCaller(bytes(`2200 ${HEADER}`))).toEqual({ user: "al", authRevision: 7 });
    expect(decodeMemberAttributes(bytes("08ffffffffffffffffff01 1206 0a016d 120175"))).toEqual({
      memberId: 2n ** 64n - 1n,
      name: "m",
      clientUrls: ["u"],
    });
  });
});
