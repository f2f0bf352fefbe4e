import { compare, everyKey, operation, prefix } from "@quorate/client";
import { parseTransaction, transactionText } from "./txn-text";

describe("parseTransaction", () => {
  it("reads conditions and both branches", () => {
    const text = `mod("key1") > "0"\nvalue("key 2") = "a \\"b\\""\n\nput key1 "over written"\nget key2\n\ndel --range key1 key9\n`;
    expect(parseTransaction(text)).toEqual({
      conditions: [compare.modRevision("key1", ">", 0), compare.value("key 2", "=", 'a "b"')],
      then: [operation.put("key1", "over written"), operation.get("key2")],
      otherwise: [
        operation.deleteRange({
          start: new TextEncoder().encode("key1"),
          end: new TextEncoder().encode("key9"),
        }),
      ],
    });
  });

  it.each([
    ['c("k") = "0"', compare.createRevision("k", "=", 0)],
    ['create("k") != "7"', compare.createRevision("k", "!=", 7)],
    ['m("k") < "7"', compare.modRevision("k", "<", 7)],
    ['ver("k") = "1"', compare.version("k", "=", 1)],
    ['version( "k" )="1"', compare.version("k", "=", 1)],
    ['val("k") = ""', compare.value("k", "=", "")],
    ['lease("k") = "ff"', compare.lease("k", "=", 0xffn)],
    ['val("a(b)=c") = "x"', compare.value("a(b)=c", "=", "x")],
  ])("reads the condition %s", (line, expected) => {
    expect(parseTransaction(`${line}\n\n\n`).conditions).toEqual([expected]);
  });

  it("reads flags of operations", () => {
    const { then } = parseTransaction("\nget --prefix jobs/ --limit 5\nput k v --lease=1f --prev-kv\n");
    expect(then).toEqual([
      operation.range(prefix("jobs/"), { limit: 5 }),
      operation.put("k", "v", { lease: 0x1fn, previous: true }),
    ]);
  });

  it.each([
    ["'a \"b\" \\n'", Buffer.from('a "b" \\n')],
    ['"\udcff\ufeff"', Buffer.of(0xff, 0xef, 0xbb, 0xbf)],
    ["-x", Buffer.from("-x")],
  ])("keeps the value %p, which etcdctl changes or refuses", (word, bytes) => {
    expect(parseTransaction(`\ufeff\r\nput k ${word}\r\n`).then).toEqual([
      operation.put("k", new Uint8Array(bytes)),
    ]);
  });

  it.each([
    ["UTF-16LE", Buffer.from('\ufeff\r\nput k "é"\r\n', "utf16le"), "é"],
    ["UTF-16BE", Buffer.from('\ufeff\nput k "é"\n', "utf16le").swap16(), "é"],
    ["CR as line ends", Buffer.from('\rput k "é"\r'), "é"],
    ["a CR in a value", Buffer.from("\nput k 'a\rb'\n"), "a\rb"],
  ])("reads a file with %s", (_kind, file, value) => {
    expect(parseTransaction(transactionText(file)).then).toEqual([
      operation.put("k", new TextEncoder().encode(value)),
    ]);
  });

  it("reads missing blocks as empty ones", () => {
    expect(parseTransaction("")).toEqual({ conditions: [], then: [], otherwise: [] });
    expect(parseTransaction("\n\nget a").otherwise).toHaveLength(1);
  });

  it.each([{ dialect: "quorate", elseOnly: true }, { dialect: "etcdctl" }] as const)(
    "takes a write after an empty second block with %j",
    (rules) => {
      expect(parseTransaction('mod("a") = "0"\n\n\nput a b', rules).otherwise).toEqual([
        operation.put("a", "b"),
      ]);
    },
  );

  it("deletes every key with --all, or as etcdctl does under its name", () => {
    const all = [operation.deleteRange(everyKey())];
    expect(parseTransaction("\ndel --all").then).toEqual(all);
    expect(parseTransaction('\ndel --prefix ""', { dialect: "etcdctl" }).then).toEqual(all);
  });

  it("keeps the lease of a key, unless a flag or etcdctl's name says otherwise", () => {
    const [text, keepsLease] = ["\nput a 1\nput b 2 --lease 0", () => true];
    expect(parseTransaction(text, { dialect: "quorate", keepsLease }).then).toEqual([
      operation.put("a", "1", { ignoreLease: true }),
      operation.put("b", "2"),
    ]);
    expect(parseTransaction(text, { dialect: "etcdctl", keepsLease }).then[0]).toEqual(
      operation.put("a", "1"),
    );
  });

  it.each([
    ['mood("k") = "0"', /"mood" .* is not one of version/],
    ['mod("k") = "x"', /not a whole number/],
    ['mod "k" = 0', /is not a condition/],
    ['val("k") >= "a"', /is not a condition/],
    ["\ndel -prefix k", /-prefix is not a flag/],
    ["\ndel k --prefix=no", /neither true nor false/],
    ['\nput k "\\ud800"', /not a valid escape/],
    ['\nput k {"a": "b"}', /too many words/],
    ["\ndel a b", /add --range/],
    ['\ndel --prefix ""', /--all/],
    ["\ndel --prefix", /The key is missing/],
    ["\nget jobs/", /means one key/],
    ['mod("a") = "0"\n\n\nget a\ndel a', /"del a" follows two empty lines/],
    ["\nfetch k", /does not begin with put, get or del/],
    ["\nput k", /names no value/],
    ["\nget", /names no key/],
    ['\nput k "v', /is not closed/],
    ["\nput k v w", /too many words/],
    ["\nget k --lease=1", /--lease/],
    ["\n\n\nput a b", /comes after the third block/],
  ])("refuses an invalid line: %p", (text, message) => {
    expect(() => parseTransaction(text)).toThrow(message);
  });
});
