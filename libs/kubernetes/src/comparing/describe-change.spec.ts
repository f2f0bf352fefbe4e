import { printable } from "@quorate/base";
import * as fc from "fast-check";
import { jsonValue, protobufValue } from "../../testing/encoded-values";
import { filledObjects } from "../../testing/filled-objects";
import { describeObject } from "../decoding/describe-object";
import { jsonText, type Json, type JsonObject } from "../json/json";
import { compareValues, type CompareOptions } from "./compare-values";
import { describeChange } from "./describe-change";
import { differenceLines } from "./difference";

const KEY = "/registry/deployments/shop/api";
const deployment = (members: JsonObject): Uint8Array =>
  jsonValue({ apiVersion: "apps/v1", kind: "Deployment", ...members });
const withPod = (spec: JsonObject): Uint8Array => deployment({ spec: { template: { spec } } });
const linesOf = (key: string, before: Uint8Array, after: Uint8Array, options?: CompareOptions): string[] =>
  compareValues(key, before, after, options).differences.flatMap(differenceLines);
const textLinesOf = (before: string, after: string): string[] =>
  linesOf("a", Buffer.from(before), Buffer.from(after));

describe("the differences of two values", () => {
  it("name the items of a list by their merge keys", () => {
    const container = (image: string, readOnly: boolean): Json => ({
      name: "api",
      image,
      volumeMounts: [{ name: "data", mountPath: "/data", readOnly }],
    });
    const before = withPod({ containers: [container("api:1.8", false)] });
    const after = withPod({ containers: [{ name: "log" }, container("api:1.9", true)] });
    expect(linesOf(KEY, before, after)).toEqual([
      "spec.template.spec.containers[api].image: api:1.8 -> api:1.9",
      "spec.template.spec.containers[api].volumeMounts[/data].readOnly: false -> true",
      'spec.template.spec.containers[log]: (none) -> {"name":"log"}',
    ]);
  });

  it("show a new order of items", () => {
    const items = [{ name: "a" }, { name: "b" }];
    expect(
      linesOf(KEY, withPod({ initContainers: items }), withPod({ initContainers: items.toReversed() })),
    ).toEqual(['spec.template.spec.initContainers[order of items]: ["a","b"] -> ["b","a"]']);
  });

  it.each([
    ['["a","b","c"]', '["x","a","c"]', ["[0]: (none) -> x", "[1]: b -> (none)"]],
    ['[{"name":"a","n":1},{"name":"a","n":2}]', '[{"name":"a","n":1},{"name":"a","n":3}]', ["[1].n: 2 -> 3"]],
    ['{"a":1}', '{"a":"1","b":{"c.d":null}}', ['a: 1 -> "1"', 'b["c.d"]: (none) -> null']],
    ['{"a":null}', '{"a":{}}', ["a: null -> {}"]],
    ['{"id":9007199254740993}', '{"id":9007199254740992}', ["id: 9007199254740993 -> 9007199254740992"]],
    ["[1.0]", "[1]", ['value: "[1.0]" -> "[1]"']],
    ["red", "blue", ["value: red -> blue"]],
    ["a\nb\nc\nd\n", "a\nb\nc\nD\n", ["value:", "    c", "  - d", "  + D"]],
  ])("of %j and %j are those of JSON or text", (before, after, lines) => {
    expect(textLinesOf(before, after)).toEqual(lines);
  });

  it("show the part of a long value that differs", () => {
    const [line] = textLinesOf(`${"x".repeat(5000)}-old`, `${"x".repeat(5000)}-new`);
    expect(line).toMatch(/^value: \.\.\.x{39}-old -> \.\.\.x{39}-new$/);
  });

  it("say why they can't be shown", () => {
    const noteOf = (before: string, after: string) =>
      compareValues(KEY, Buffer.from(before), Buffer.from(after)).note;
    expect(noteOf("k8s:enc:a", "k8s:enc:b")).toContain("encrypted");
    expect(noteOf("\0", "\0\0")).toBe("binary, 1 -> 2 bytes");
    expect(noteOf("a", "a")).toBe("the same value");
  });
});

describe("noise", () => {
  const version = (replicas: number, ready: number): Uint8Array =>
    deployment({ metadata: { generation: replicas }, spec: { replicas }, status: { ready } });

  it("is left out of a change, and counted", () => {
    expect(describeChange({ key: KEY, before: version(1, 1), after: version(2, 0) })).toMatchObject({
      subject: "Deployment shop/api",
      action: "modified",
      differences: [{ path: "spec.replicas", before: 1, after: 2 }],
      noiseCount: 2,
      noise: undefined,
    });
  });

  it.each([
    [KEY, "status"],
    ["/registry/leases/shop/api", "lease"],
    ["/registry/masterleases/10.0.0.1", "lease"],
    ["/registry/events/shop/api", "event"],
  ])("is all of a change of %s, unless it is asked for", (key, noise) => {
    const write = { key, before: version(1, 0), after: version(1, 1) };
    expect(describeChange(write).noise).toBe(noise);
    expect(describeChange(write, { showNoise: true })).toMatchObject({
      noise: undefined,
      differences: [{ path: "status.ready" }],
    });
  });

  it("is not the status in an application's JSON, or a custom resource named events", () => {
    expect(textLinesOf('{"status":1}', '{"status":2}')).toEqual(["status: 1 -> 2"]);
    const key = "/registry/example.com/events/shop/a";
    expect(describeChange({ key, before: version(1, 1), after: undefined }).noise).toBeUndefined();
  });
});

describe("the writer of a change", () => {
  const timeOf = (second: number): string => new Date(second * 1000).toISOString();
  const entry = (manager: string, second: number, ...fields: string[]): JsonObject => ({
    manager,
    time: timeOf(second),
    fieldsV1: { "f:spec": Object.fromEntries(fields.map((name) => [`f:${name}`, {}])) },
  });
  const version = (spec: JsonObject, ...managedFields: Json[]): Uint8Array =>
    deployment({ metadata: { managedFields }, spec });
  const created = version({ a: 1, b: 1 }, entry("helm", 1, "a", "b"));
  const edited = version({ a: 2, b: 1 }, entry("helm", 1, "b"), entry("kubectl-edit", 5, "a"));
  const writerOf = (before?: Uint8Array, after?: Uint8Array, options?: CompareOptions) =>
    describeChange({ key: KEY, before, after }, options).writer;

  it("is the manager whose entry is new, and not one that has lost a field", () => {
    expect(writerOf(undefined, created)).toBe("helm");
    expect(writerOf(created, edited)).toBe("kubectl-edit");
  });

  it("is the new owner of the field after a second write in the same second", () => {
    expect(writerOf(edited, version({ a: 2, b: 2 }, entry("kubectl-edit", 5, "a", "b")))).toBe(
      "kubectl-edit",
    );
  });

  it.each([false, true])(
    "is nobody for a put that leaves managedFields alone (over many writes: %s)",
    (spansWrites) => {
      const put = version({ a: 3, b: 1 }, entry("helm", 1, "b"), entry("kubectl-edit", 5, "a"));
      expect(writerOf(edited, put, { spansWrites })).toBeUndefined();
    },
  );

  it("is nobody for a deletion, a removed field, an undo, or an object that was restored", () => {
    expect(writerOf(edited, undefined)).toBeUndefined();
    expect(writerOf(edited, version({ a: 2 }, entry("kubectl-edit", 5, "a")))).toBeUndefined();
    expect(writerOf(edited, created)).toBeUndefined();
    expect(writerOf(undefined, created, { earliest: 3_600_000 })).toBeUndefined();
  });

  it("is, over many writes, the one manager who can have made all that is shown", () => {
    const status = { ...entry("controller", 6), subresource: "status" };
    const later = (spec: JsonObject, ...others: Json[]) =>
      version(spec, entry("kubectl-edit", 5, "a"), status, ...others);
    const options = { spansWrites: true };
    expect(writerOf(created, later({ a: 2, b: 1 }), options)).toBe("kubectl-edit");
    expect(writerOf(created, later({ a: 2 }), options)).toBeUndefined();
    expect(writerOf(created, later({ a: 2, b: 2 }, entry("argo", 7, "b")), options)).toBeUndefined();
  });
});

describe("a Secret", () => {
  const key = "/registry/secrets/shop/db";
  const secret = (password: string, more: JsonObject = {}): Uint8Array => {
    const annotations = {
      "kubectl.kubernetes.io/last-applied-configuration": "hunter-older",
      url: `postgres://app:${password}@db`,
      encoded: `x${btoa(password)}`,
      backup: '{"stringData":{"password":"hunter-older"}}',
      packed: "H4sIAAAhunter",
      team: "payments",
    };
    const data = { password: btoa(password), user: btoa("admin") };
    return jsonValue({ apiVersion: "v1", kind: "Secret", metadata: { annotations }, data, ...more });
  };
  const LEAK = new RegExp(`hunter|${btoa("hunter")}|${btoa("admin")}`);

  it("shows which entries it has, but no data and no annotation that repeats them", () => {
    const { text, hasHidden } = describeObject(
      "/any/key",
      secret("hunter2", { stringData: { a: "hunter" }, "#9": "hunter" }),
    )!;
    expect(text).not.toMatch(LEAK);
    expect(text).toContain('password: "(hidden)"');
    expect(text).toContain("team: payments");
    expect(hasHidden).toBe(true);
  });

  it("says which entries have changed", () => {
    const { differences } = compareValues(key, secret("hunter2"), secret("hunter3"), { showNoise: true });
    expect(JSON.stringify(differences)).not.toMatch(LEAK);
    expect(differences.flatMap(differenceLines)).toEqual([
      "metadata.annotations.url: changed (hidden)",
      "metadata.annotations.encoded: changed (hidden)",
      "data.password: changed (hidden)",
    ]);
  });

  it("stays hidden beside a value that is empty, no Secret, or no object", () => {
    const others = [
      jsonValue({ apiVersion: "v1", kind: "Secret" }),
      deployment({ metadata: 1, data: 1 }),
      Buffer.from("text"),
    ];
    for (const other of others) {
      expect(JSON.stringify(compareValues("a", other, secret("hunter2")))).not.toMatch(LEAK);
      expect(JSON.stringify(compareValues("a", secret("hunter2"), other))).not.toMatch(LEAK);
    }
  });

  it("is hidden whole if it can't be decoded", () => {
    expect(describeObject(key, Buffer.from("hunter2"))).toMatchObject({ text: "", hasHidden: true });
    expect(linesOf(key, Buffer.from("hunter2"), Buffer.from("hunter3"))).toEqual(["value: changed (hidden)"]);
  });

  it("is shown on request", () => {
    expect(describeObject(key, secret("hunter2"), { showSecrets: true })!.text).toContain(btoa("hunter2"));
    expect(linesOf(key, secret("a"), secret("b"), { showSecrets: true })).toContain(
      "data.password: YQ== -> Yg==",
    );
  });
});

describe("any bytes", () => {
  /** Checks that nothing throws, and that no line could control a terminal. */
  function expectHarmless(key: string, before: Uint8Array, after: Uint8Array): void {
    const { subject, differences } = describeChange({ key, before, after }, { showNoise: true });
    const { title = "", text = "", object = null } = describeObject(key, after) ?? {};
    const lines = [subject, title, jsonText(object), ...differences.flatMap(differenceLines)];
    const all = lines.join("") + text.replaceAll(/[\n\t]/g, "");
    expect(printable(all) === all).toBe(true);
  }

  it("give harmless text, with each beginning of a format", async () => {
    const start = fc.constantFrom("", "k8s\0", "k8s:enc:", "\xd9\xd9\xf7", "{");
    const value = fc
      .tuple(start, fc.uint8Array())
      .map(([text, rest]) => Buffer.concat([Buffer.from(text, "latin1"), rest]));
    await fc.assert(
      fc.property(value, value, (before, after) => expectHarmless(KEY, before, after)),
      { numRuns: 300 },
    );
  });

  it("give harmless text in the place of some bytes of a real object", async () => {
    const edits = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 8 });
    await fc.assert(
      fc.property(
        fc.constantFrom(...filledObjects().map(({ protobuf }) => protobuf)),
        edits,
        (real, changes) => {
          const changed = Buffer.from(real);
          for (const [at, byte] of changes) changed[at % changed.length] = byte;
          expectHarmless(KEY, real, changed);
        },
      ),
      { numRuns: 200 },
    );
  });

  it("give harmless text if names and values have control characters", () => {
    const nasty = "\x1b[2J\x9b\u202e\r\nforged";
    // prettier-ignore
    const value = (text: string) => protobufValue("v1", "ConfigMap", [[1, [[1, nasty]]], [2, [[1, nasty], [2, text]]]]);
    expectHarmless(`/registry/configmaps/shop/${nasty}`, value("a"), value(`b\n${nasty}\n`));
    expect(linesOf(KEY, value("a"), value("\x07"))).toEqual([
      String.raw`data["\u001b[2J\u009b\u202e\r\nforged"]: a -> "\u0007"`,
    ]);
  });
});
