import { z } from "zod";
import { exactJson } from "./exact-json";
import type { Schema } from "./schema";
import { readJson, toStoredJson } from "./schema-json";

const stored = async (schema: Schema, value: unknown, replaced?: unknown): Promise<unknown> =>
  JSON.parse(await toStoredJson(schema, exactJson(value), JSON.stringify(replaced)));

const NAME = z.object({ name: z.string() });
const TAGS = z.string().transform((text) => text.split(","));

class Wrapper {
  readonly #raw: unknown;

  constructor(raw: unknown) {
    this.#raw = raw;
  }

  get raw(): unknown {
    return this.#raw;
  }
}

class User {
  readonly initial: string;

  constructor(readonly name: string) {
    this.initial = name.charAt(0);
  }
}

const USER = NAME.transform(({ name }) => new User(name));

describe("the JSON that is stored for a value", () => {
  it.each<[string, Schema, unknown, unknown]>([
    ["strips", NAME, { name: "a", password: "p" }, { name: "a" }],
    ["normalizes", z.string().trim(), " a ", "a"],
    ["has a default", z.object({ n: z.number().default(1) }), {}, { n: 1 }],
    [
      "is asynchronous",
      NAME.refine(() => Promise.resolve(true)),
      { name: "a", password: "p" },
      { name: "a" },
    ],
    ["would transform twice", z.number().transform((n) => n + 1), 1, 1],
    [
      "transforms a field",
      z.object({ tags: TAGS, n: z.number().default(1), items: z.array(NAME) }),
      { tags: "a,b", password: "p", items: [{ name: "a", password: "p" }] },
      { tags: "a,b", n: 1, items: [{ name: "a" }] },
    ],
    [
      "renames fields",
      z
        .object({ name: z.string(), on: z.boolean().default(true) })
        .transform(({ name, on }) => ({ title: name, isOn: on })),
      { name: "a", on: true, password: "p" },
      { name: "a", on: true },
    ],
    [
      "makes a Set",
      z.object({ ids: z.array(z.int()).transform((ids) => new Set(ids)) }),
      { ids: [1], password: "p" },
      { ids: [1] },
    ],
    [
      "makes a Set of another name",
      z.object({ ids: z.array(z.int()) }).transform(({ ids }) => ({ all: new Set(ids) })),
      { ids: [1], password: "p" },
      { ids: [1] },
    ],
    [
      "demands secrets and then drops them",
      z
        .object({
          name: z.string(),
          pin: z.int(),
          hint: z.string(),
          password: z.string().min(6),
          again: z.string(),
        })
        .refine(({ password, again }) => password === again)
        .transform(({ name }) => ({ title: name })),
      { name: "a", pin: 1234, hint: "pet", password: "Rex-42", again: "Rex-42" },
      { name: "a", pin: 0, hint: "", password: "Xxx-00", again: "Xxx-00" },
    ],
    ["hides its input", { parse: (raw) => new Wrapper(raw) }, { a: 1 }, { a: 1 }],
    ["hides its input in a field", { parse: (raw) => ({ inner: new Wrapper(raw) }) }, { a: 1 }, { a: 1 }],
    ["hides its input later", { parse: (raw) => Promise.resolve(new Wrapper(raw)) }, { a: 1 }, { a: 1 }],
    ["hides a clone", { parse: (raw) => new Wrapper(structuredClone(raw)) }, { a: 1 }, { a: 1 }],
    ["hides a field", NAME.transform(({ name }) => new Wrapper(name)), { name: "a" }, { name: "a" }],
    [
      "hides unknown fields",
      NAME.loose().transform((all) => new Wrapper(all)),
      { name: "a", more: 1 },
      { name: "a", more: 1 },
    ],
    ["makes an instance with a computed field", USER, new User("ann"), { name: "ann" }],
  ])("fits a schema that %s", async (_what, schema, given, expected) => {
    expect(await stored(schema, given)).toEqual(expected);
  });

  it.each([{}, { tags: TAGS }])("fixes a random default once", async (more) => {
    const schema = z.object({ token: z.string().default(() => crypto.randomUUID()), ...more });
    const json = await toStoredJson(schema, '{"tags":"a"}');
    expect(await readJson(schema, json)).toEqual(await readJson(schema, json));
  });

  const WITH_PASSWORD = { name: "a", password: "p" };

  it.each<[string, Schema, unknown]>([
    ["an instance", USER, WITH_PASSWORD],
    ["an instance with private state", NAME.transform((known) => new Wrapper(known)), WITH_PASSWORD],
    ["an instance in a new field", NAME.transform(({ name }) => ({ user: new User(name) })), WITH_PASSWORD],
    ["a list of instances", z.object({ users: z.array(USER) }), { users: [{ name: "b" }, WITH_PASSWORD] }],
  ])("is refused if a schema that makes %s strips a field", async (_what, schema, given) => {
    await expect(stored(schema, given)).rejects.toThrow('doesn\'t read the field "password"');
  });

  it("is refused if no two readers would get the same", async () => {
    const schema = z.string().transform((text) => text + crypto.randomUUID());
    await expect(stored(schema, "a")).rejects.toThrow("another result each time");
  });

  it("keeps the fields of a newer schema, also in nested objects and unchanged elements", async () => {
    const schema = z.object({ name: z.string().optional(), owner: NAME, items: z.array(NAME) });
    const items = [
      { name: "a", size: 1 },
      { name: "b", size: 2 },
    ];
    const replaced = { name: "old", newer: true, owner: { name: "ann", age: 7 }, items };
    expect(await stored(schema, { owner: { name: "Ann" }, items: [{ name: "b" }] }, replaced)).toEqual({
      newer: true,
      owner: { name: "Ann", age: 7 },
      items: [{ name: "b", size: 2 }],
    });
    await expect(
      stored(schema, { owner: { name: "ann" }, items: [{ name: "c" }] }, replaced),
    ).rejects.toThrow('the field "size", which the schema doesn\'t know');
  });

  it("never has a rounded integer", async () => {
    const json = '{"name":"a","id":9007199254740993}';
    await expect(readJson(NAME.extend({ id: z.number() }), json)).rejects.toThrow(
      "id is an integer above 2^53",
    );
    expect(await readJson(NAME, json)).toEqual({ name: "a" });
    expect(toStoredJson(NAME, '{"name":"b"}', json)).toBe('{"name":"b","id":9007199254740993}');
    expect(await readJson(z.number(), exactJson(2 ** 60))).toBe(2 ** 60);
  });
});

describe("exactJson", () => {
  it.each<unknown>(
    [
      ...[
        new Set([1]),
        new Map(),
        new Error("no"),
        Promise.resolve(),
        /a/,
        [].values(),
        () => 1,
        Symbol("s"),
        1n,
      ],
      ...[NaN, Infinity, new Date(NaN), Uint8Array.of(1), Buffer.of(1), new ArrayBuffer(1)],
    ].map((value) => [value]),
  )("refuses %p and names its path", (value) => {
    expect(() => exactJson({ a: [0, { b: value }] })).toThrow(/^a\[1\]\.b is .*JSON can't hold/);
  });

  it("leaves out a field that is undefined, but no element", () => {
    expect(exactJson({ a: undefined, b: new Date(0), c: null })).toBe(
      '{"b":"1970-01-01T00:00:00.000Z","c":null}',
    );
    expect(() => exactJson([undefined])).toThrow("[0] is undefined");
    expect(() => exactJson(undefined)).toThrow("it is undefined");
  });
});
