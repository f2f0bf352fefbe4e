import fc from "fast-check";
import { readableValue } from "./readable-value";

/** A short protobuf field with a length. */
const field = (number: number, content: string): string =>
  String.fromCharCode((number << 3) | 2, content.length) + content;
const read = (latin1: string) => readableValue(Buffer.from(latin1, "latin1"));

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

  it("keeps the meaning of any JSON", () => {
    fc.assert(
      fc.property(fc.json(), (json) => {
        expect(JSON.parse(readableValue(Buffer.from(`[${json}]`)).text)).toEqual([JSON.parse(json)]);
      }),
    );
  });

  it("keeps deeply nested JSON small", () => {
    expect(read("[".repeat(10_000) + "]".repeat(10_000)).text.length).toBeLessThan(1_000_000);
  });
});
