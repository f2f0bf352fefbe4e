import * as fc from "fast-check";
import { readableValue } from "./readable-value";

/** A short protobuf field with a length. */
const field = (number: number, content: string): string =>
  String.fromCharCode((number << 3) | 2, content.length) + content;
const read = (latin1: string) => readableValue(Buffer.from(latin1, "latin1"));
const podWith = (metadata: string) =>
  read(`k8s\0${field(1, field(1, "v1") + field(2, "Pod"))}${field(2, field(1, metadata))}`);

describe("readableValue", () => {
  it.each([
    ["", "Empty", ""],
    ["{not JSON\n", "Text", "{not JSON\n"],
    ['{"a": [ ],"b":"{,\\"}"}', "JSON", '{\n  "a": [ ],\n  "b": "{,\\"}"\n}'],
    ["\xff\0a", "Bytes", expect.stringMatching(/^0000 {2}ff 00 61 +\.\.a$/)],
    ["k8s:enc:aescbc:v1:\xff", "Encrypted by Kubernetes", expect.stringContaining("6b 38 73")],
    ["k8s\0\x0a\x7f", "Bytes", expect.stringContaining("6b 38 73")],
    [
      '{"apiVersion":"a/v1","kind":"Cat","metadata":{"name":"tom"}}',
      "Cat tom (a/v1)",
      expect.stringContaining('"tom"'),
    ],
  ])("reads %j", (value, title, text) => {
    expect(read(value)).toEqual({ title, text });
  });

  it("reads an object of Kubernetes in protobuf", () => {
    const object = field(1, `${field(1, "web")}${field(3, "shop")}\x38\x05`);
    expect(read(`k8s\0${field(1, field(1, "v1") + field(2, "Pod"))}${field(2, object)}`)).toEqual({
      title: "Pod shop/web (v1)",
      text: '1:\n  1: "web"\n  3: "shop"\n  7: 5',
    });
  });

  it.each([
    ["a number of two bytes", "\x08\xac\x02", "1:\n  1: 300"],
    ["a field above 15", "\x80\x01\x05", "1:\n  16: 5"],
    ["the largest int64", `\x08${"\xff".repeat(8)}\x7f`, "1:\n  1: 9223372036854775807"],
    ["a negative number", `\x08${"\xff".repeat(9)}\x01`, "1:\n  1: -1"],
  ])("reads %s in protobuf", (_what, content, text) => {
    expect(podWith(content).text).toBe(text);
  });

  it.each([
    ["a number that is cut off", "\x08\xac"],
    ["a number of eleven bytes", `\x08${"\xff".repeat(10)}\x01`],
    ["a field that is cut off", "\x12\x02\xff"],
    ["another wire type", "\x0d\x00"],
  ])("shows bytes with %s as a string, not as a message", (_what, content) => {
    expect(podWith(content).text).toBe(`1: ${JSON.stringify(content)}`);
  });

  it("keeps the meaning of any JSON", async () => {
    await fc.assert(
      fc.property(fc.json(), (json) => {
        expect(JSON.parse(readableValue(Buffer.from(`[${json}]`)).text)).toEqual([JSON.parse(json)]);
      }),
    );
  });

  it("keeps deeply nested JSON small", () => {
    expect(read("[".repeat(10_000) + "]".repeat(10_000)).text.length).toBeLessThan(1_000_000);
  });
});
