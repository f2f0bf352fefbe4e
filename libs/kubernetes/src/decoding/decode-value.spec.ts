import { jsonValue, protobufValue } from "../../testing/encoded-values";
import { filledObjects } from "../../testing/filled-objects";
import { listAt, valueAt } from "../json/json";
import { fieldNumberOf } from "../schema/schema";
import { decodeValue, decodeObject } from "./decode-value";

describe("decodeValue", () => {
  it.each(filledObjects())(
    "decodes $name to the JSON that Kubernetes writes for it",
    ({ protobuf, json }) => {
      // An API server adds this when it converts the object.
      for (const claim of listAt(json, "spec", "volumeClaimTemplates"))
        Object.assign(claim!, { apiVersion: "v1", kind: "PersistentVolumeClaim" });
      expect(decodeValue(protobuf)).toEqual({ format: "protobuf", object: json });
    },
  );

  it("leaves out the zero values that Go leaves out, and keeps those of pointers", () => {
    // prettier-ignore
    const value = protobufValue("apps/v1", "Deployment", [[1, [[1, "api"], [2, ""], [7, 0], [8, ""]]], [2, [[1, 0], [7, 0]]]]);
    expect(decodeObject(value)).toMatchObject({ spec: { replicas: 0, selector: null } });
    expect(valueAt(decodeObject(value), "metadata")).toEqual({ name: "api" });
    expect(valueAt(decodeObject(value), "spec", "paused")).toBeUndefined();
  });

  it("keeps integers exact, in protobuf and in JSON", () => {
    // prettier-ignore
    const value = protobufValue("v1", "ConfigMap", [[1, [[7, 2n ** 63n - 1n], [10, -1]]]]);
    const metadata = { generation: 2n ** 63n - 1n, deletionGracePeriodSeconds: -1 };
    expect(valueAt(decodeObject(value), "metadata")).toEqual(metadata);
    expect(decodeObject(jsonValue({ apiVersion: "a/v1", kind: "A", metadata }))).toMatchObject({ metadata });
  });

  it("shows by number a field that the table lacks, also in an inlined struct, and one of another type", () => {
    // prettier-ignore
    const value = protobufValue("v1", "Pod", [[2, [[1, [[1, "data"], [2, [[99, "new"]]]]], [3, 7], [98, [[1, 5]]], [97, "a"], [97, "b"]]]]);
    expect(valueAt(decodeObject(value), "spec")).toEqual({
      volumes: [{ name: "data", "#2#99": "new" }],
      containers: null,
      "#3": 7,
      "#97": ["a", "b"],
      "#98": { "#1": 5 },
    });
  });

  it("shows the metadata of a kind that the table lacks by name, and the rest by number", () => {
    // prettier-ignore
    const value = protobufValue("new.k8s.io/v1", "Thing", [[1, [[1, "one"]]], [2, [[1, "text"], [2, Uint8Array.of(0xff)]]]]);
    expect(decodeObject(value)).toEqual({
      apiVersion: "new.k8s.io/v1",
      kind: "Thing",
      metadata: { name: "one" },
      "#2": { "#1": "text", "#2": { "#base64": "/w==" } },
    });
  });

  it("keeps an entry named __proto__", () => {
    // prettier-ignore
    const value = protobufValue("v1", "ConfigMap", [[2, [[1, "__proto__"], [2, "x"]]]]);
    expect(Object.entries(valueAt(decodeObject(value), "data")!)).toEqual([["__proto__", "x"]]);
  });

  it("decodes CBOR, with text in byte strings", () => {
    const text = (word: string): string =>
      (0x40 + word.length).toString(16) + Buffer.from(word).toString("hex");
    const list = `87 20 190100 f93e00 fb3ff199999999999a f5 f6 d6${text("hi")}`.replaceAll(" ", "");
    const hex = `d9d9f7a3${text("kind")}${text("A")}${text("spec")}${list}${text("apiVersion")}${text("a/v1")}`;
    expect(decodeValue(Buffer.from(hex, "hex"))).toEqual({
      format: "cbor",
      object: { apiVersion: "a/v1", kind: "A", spec: [-1, 256, 1.5, 1.1, true, null, "aGk="] },
    });
  });

  it("names the key of an encrypted value", () => {
    const value = Buffer.from("k8s:enc:aescbc:v1:key1:\xff:\0", "latin1");
    expect(decodeValue(value)).toEqual({ format: "encrypted", keyName: "aescbc:v1:key1" });
  });

  it.each([
    ["text", "hello"],
    ["JSON without a kind", '{"apiVersion":"v1"}'],
    [
      "JSON that is too deep",
      `{"apiVersion":"v1","kind":"A","a":${"[".repeat(50_000)}${"]".repeat(50_000)}}`,
    ],
    ["protobuf that is cut off", "k8s\0\n\x7f"],
  ])("takes %s for no object", (_, text) => {
    expect(decodeValue(Buffer.from(text))).toEqual({ format: "other" });
  });

  it("knows the number of a kind's status", () => {
    expect(fieldNumberOf("batch/v1", "Job", "status")).toBe(3);
    expect(fieldNumberOf("v1", "ConfigMap", "status")).toBeUndefined();
  });
});
