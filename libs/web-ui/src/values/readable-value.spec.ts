import * as fc from "fast-check";
import { previewOf, readableValue } from "./readable-value";

/** A short protobuf field with a length. */
const field = (number: number, content: string): string =>
  String.fromCharCode((number << 3) | 2, content.length) + content;
const read = (latin1: string) => readableValue(Buffer.from(latin1, "latin1"), { key: "a" });
const stored = (kind: string, object: string): Uint8Array =>
  Buffer.from(`k8s\0${field(1, field(1, "v1") + field(2, kind))}${field(2, object)}`, "latin1");

describe("readableValue", () => {
  it.each([
    ["", "Empty", ""],
    ["{not JSON\n", "Text", "{not JSON\n"],
    ['{"a": [ ],"b":"{,\\"}"}', "JSON", '{\n  "a": [ ],\n  "b": "{,\\"}"\n}'],
    ["\xff\0a", "Bytes", expect.stringMatching(/^0000 {2}ff 00 61 +\.\.a$/)],
    [
      "k8s:enc:aescbc:v1:\xff",
      expect.stringMatching(/^Encrypted by Kubernetes/),
      expect.stringContaining("6b 38 73"),
    ],
    ["k8s\0\x0a\x7f", "Bytes", expect.stringContaining("6b 38 73")],
    [
      '{"apiVersion":"a/v1","kind":"Cat","metadata":{"name":"tom"}}',
      "Cat tom (a/v1)",
      expect.stringContaining("name: tom"),
    ],
  ])("reads %j", (value, title, text) => {
    expect(read(value)).toMatchObject({ title, text });
  });

  it("shows an object of Kubernetes as YAML, with the key's revision", () => {
    const pod = stored("Pod", field(1, field(1, "web") + field(3, "shop")));
    expect(readableValue(pod, { key: "/registry/pods/shop/web", revision: 7 })).toMatchObject({
      title: "Pod shop/web (v1)",
      text: expect.stringMatching(/name: web\n {2}namespace: shop\n {2}resourceVersion: "7"/),
    });
  });

  it.each([
    ["protobuf", stored("Secret", field(2, field(1, "password") + field(2, "hunter2")))],
    ["JSON", Buffer.from('{"data":{"password":"aHVudGVyMg=="},"apiVersion":"v1","kind":"Secret"}')],
    ["a broken form", Buffer.from("aHVudGVyMg==")],
  ])("hides the data of a Secret in %s until they are asked for", (_format, value) => {
    const key = "/registry/secrets/shop/db";
    expect(JSON.stringify([readableValue(value, { key }), previewOf(key, value)])).not.toMatch(
      /hunter2|aHVudGVyMg/,
    );
    expect(readableValue(value, { key, showSecrets: true }).text).toContain("aHVudGVyMg==");
  });

  it("says how much of a long binary value it leaves out, and copies JSON as it is stored", () => {
    expect(read("\xff".repeat(16 * 1024 + 5))).toMatchObject({ cutBytes: 5, copyText: undefined });
    expect(read('{"a":1}')).toMatchObject({ cutBytes: 0, copyText: '{"a":1}' });
  });

  it("keeps the meaning of any JSON", async () => {
    await fc.assert(
      fc.property(fc.json(), (json) => {
        expect(JSON.parse(readableValue(Buffer.from(`[${json}]`), { key: "a" }).text)).toEqual([
          JSON.parse(json),
        ]);
      }),
    );
  });

  it("keeps deeply nested JSON small", () => {
    expect(read("[".repeat(10_000) + "]".repeat(10_000)).text.length).toBeLessThan(1_000_000);
  });
});
