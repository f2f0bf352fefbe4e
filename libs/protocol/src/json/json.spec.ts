import { createHash } from "node:crypto";
import { utf8 } from "@quorate/base";
import { JsonMappingError } from "../encoding/errors";
import { etcdserverpb } from "../encoding/messages";
import { messageFromJson, messageToJson, parseJson } from "./json";
import type { JsonValue } from "./json-schema";

const { RangeRequest, PutRequest, TxnRequest, Compare } = etcdserverpb;

function rangeFrom(json: JsonValue) {
  return RangeRequest.decode(messageFromJson("etcdserverpb.RangeRequest", json));
}

describe("messageFromJson", () => {
  it("reads the fields under the proto's names and in lowerCamelCase", () => {
    for (const json of [
      { key: "Zm9v", range_end: "Zm9w", sort_order: "DESCEND", keys_only: true, limit: "5" },
      { key: "Zm9v", rangeEnd: "Zm9w", sortOrder: 2, keysOnly: true, limit: 5 },
    ]) {
      expect(rangeFrom(json)).toMatchObject({ sortOrder: RangeRequest.SortOrder.DESCEND, keysOnly: true });
      expect(String(rangeFrom(json).limit)).toBe("5");
      expect(Buffer.from(rangeFrom(json).rangeEnd!).toString()).toBe("fop");
    }
  });

  it("keeps names such as ID and TTL as they are", () => {
    const bytes = messageFromJson("etcdserverpb.LeaseGrantRequest", { TTL: "30", ID: 7 });
    expect(messageToJson("etcdserverpb.LeaseGrantRequest", bytes)).toEqual({ TTL: "30", ID: "7" });
  });

  it("ignores unknown fields and null", () => {
    expect(messageFromJson("etcdserverpb.RangeRequest", { nonsense: { deep: [1] }, key: null })).toHaveLength(
      0,
    );
  });

  describe("in strict mode", () => {
    const strictly = (type: string, json: JsonValue) => () =>
      messageFromJson(`etcdserverpb.${type}`, json, { strict: true });

    it.each<[string, string, JsonValue, string]>([
      [
        "names the field that is probably meant",
        "TxnRequest",
        { compares: [{ key: "YQ==", target: "VERSION", version: 0 }], success: [] },
        "compares: unknown field; did you mean compare?",
      ],
      [
        "finds it at any depth",
        "TxnRequest",
        { success: [{}, { request_txn: { failure: [{ request_put: { key: "YQ==", leas: 1 } }] } }] },
        "success[1].request_txn.failure[0].request_put.leas: unknown field; did you mean lease?",
      ],
      [
        "lists all fields if none is near",
        "CompactionRequest",
        { until: 5 },
        "until: unknown field; CompactionRequest has revision, physical",
      ],
      ["also finds it with null", "RangeRequest", { keyz: null }, "keyz: unknown field; did you mean key?"],
      ["cuts long names", "PutRequest", { ["x".repeat(1000)]: 1 }, `${"x".repeat(40)}…: unknown field`],
    ])("refuses an unknown field and %s", (_, type, json, text) => {
      expect(strictly(type, json)).toThrow(text);
      expect(strictly(type, json)).toThrow(JsonMappingError);
    });

    it("takes the target of a compare from its value", () => {
      const compare = [
        { key: "YQ==", mod_revision: 5 },
        { key: "YQ==", createRevision: 0 },
        { key: "YQ==", value: "" },
        { key: "YQ==", TargetUnion: { Lease: 7 } },
        { key: "YQ==", version: 1 },
        { key: "YQ==" },
      ];
      const request = TxnRequest.decode(strictly("TxnRequest", { compare })());
      const { MOD, CREATE, VALUE, LEASE, VERSION } = Compare.CompareTarget;
      expect(request.compare.map(({ target }) => target)).toEqual([
        MOD,
        CREATE,
        VALUE,
        LEASE,
        VERSION,
        VERSION,
      ]);
      const asInEtcd = TxnRequest.decode(messageFromJson("etcdserverpb.TxnRequest", { compare }));
      expect(asInEtcd.compare.map(({ target }) => target)).toEqual(Array(6).fill(VERSION));
    });

    it("refuses a compare whose value belongs to another target", () => {
      expect(strictly("TxnRequest", { compare: [{ target: "VERSION", mod_revision: 5 }] })).toThrow(
        "compare[0]: mod_revision needs the target MOD, or none",
      );
      expect(strictly("TxnRequest", { compare: [{ target: "CREATE", version: 0 }] })).not.toThrow();
    });

    it("accepts every name that the other mode accepts", () => {
      const operations = [{ Request: { RequestPut: { key: "YQ==", prevKv: true, ignore_value: false } } }];
      const compare = [{ key: "YQ==", target: 1, TargetUnion: { CreateRevision: 5 }, rangeEnd: "Yg==" }];
      const json = { compare, success: operations };
      expect(strictly("TxnRequest", json)()).toEqual(messageFromJson("etcdserverpb.TxnRequest", json));
    });

    it.each(["foo", "bar", "config", "jobs/7", "a", "key:7", "grüße"])(
      "refuses the plain text %s, and encodes it",
      (key) => {
        const encoded = Buffer.from(key).toString("base64");
        expect(strictly("RangeRequest", { key })).toThrow(
          `key: expected bytes in base64, given "${key}". Encode it first: "${encoded}"`,
        );
      },
    );

    it("accepts whatever an encoder makes, in both alphabets, with or without padding", () => {
      const keys = ["k", "ab", "foo", "/registry/pods/a", "grüße"].map((text) => utf8(text));
      const ids = Array.from({ length: 60 }, (_, at) => createHash("md5").update(String(at)).digest());
      for (const key of [...keys, ...ids]) {
        for (const encoding of ["base64", "base64url"] as const) {
          const text = Buffer.from(key).toString(encoding);
          for (const given of [text, text.replace(/=+$/, "")]) {
            const request = RangeRequest.decode(strictly("RangeRequest", { key: given })());
            expect(Buffer.from(request.key)).toEqual(Buffer.from(key));
          }
        }
      }
    });
  });

  describe("with bytes as text", () => {
    const put = (json: JsonValue) => messageFromJson("etcdserverpb.PutRequest", json, { text: true });
    const shown = (value: Uint8Array) =>
      messageToJson("etcdserverpb.PutRequest", PutRequest.encode({ value }).finish(), { text: true });

    it("reads and writes text, and base64 for other bytes", () => {
      for (const text of ["jobs/7", "grüße 🎉", "\ufeffa\u0000", "{}"]) {
        expect(Buffer.from(PutRequest.decode(put({ value: text })).value).toString()).toBe(text);
        expect(shown(utf8(text))).toEqual({ value: text });
      }
      const binary = Uint8Array.of(0, 0xff);
      expect(shown(binary)).toEqual({ value: { base64: "AP8=" } });
      expect([...PutRequest.decode(put({ value: { base64: "AP8=" } })).value]).toEqual([...binary]);
    });

    it.each<[JsonValue, string]>([
      [5, 'value: expected text or {"base64":"…"}, given 5'],
      [{ base64: "AA==", more: 1 }, 'value: expected text or {"base64":"…"}, given an object'],
      [{ base64: "foo" }, 'value.base64: expected bytes in base64, given "foo"'],
      ["\ud800", "value: expected text without single surrogates"],
    ])("refuses %j", (value, text) => {
      expect(() => put({ value })).toThrow(text);
    });
  });

  it("reads 64-bit integers exactly, quoted or not", () => {
    for (const text of ['{"lease":"9223372036854775807"}', '{"lease":9223372036854775807}']) {
      const put = PutRequest.decode(messageFromJson("etcdserverpb.PutRequest", parseJson(text)));
      expect(put.lease.toString()).toBe("9223372036854775807");
    }
    const lowest = messageFromJson("etcdserverpb.PutRequest", { lease: "-9223372036854775808" });
    expect(PutRequest.decode(lowest).lease.toString()).toBe("-9223372036854775808");
  });

  it.each(["+/8=", "-_8=", "+/8", "-_8"])("reads %s as base64", (text) => {
    expect([...rangeFrom({ key: text }).key]).toEqual([0xfb, 0xff]);
  });

  it("reads base64 with line breaks, as the program base64 prints it", () => {
    expect([...rangeFrom({ key: "+/\r\n8=\n" }).key]).toEqual([0xfb, 0xff]);
  });

  it.each(["1000", "1000.0", "1e3"])("reads the text %s as an integer", (limit) => {
    expect(Number(rangeFrom({ limit }).limit)).toBe(1000);
  });

  it.each<[string, JsonValue]>([
    ["the proto's names", { Request: { request_put: { key: "YQ==" } } }],
    ["lowerCamelCase", { Request: { requestPut: { key: "YQ==" } } }],
    ["the names in Go", { Request: { RequestPut: { key: "YQ==" } } }],
  ])("reads an operation as Go's structs are printed, with %s", (_, operation) => {
    const bytes = messageFromJson("etcdserverpb.TxnRequest", {
      compare: [{ key: "YQ==", target: 1, TargetUnion: { CreateRevision: 5 } }],
      success: [operation],
    });
    expect(messageToJson("etcdserverpb.TxnRequest", bytes)).toEqual({
      compare: [{ key: "YQ==", target: "CREATE", create_revision: "5" }],
      success: [{ request_put: { key: "YQ==" } }],
    });
  });

  it("refuses a second operation inside and beside the struct of the first", () => {
    const json = { success: [{ request_range: {}, Request: { request_put: {} } }] };
    expect(() => messageFromJson("etcdserverpb.TxnRequest", json)).toThrow(
      "another member of request is given",
    );
  });

  it("treats an empty range end as missing", () => {
    expect(rangeFrom({ key: "YQ==", range_end: "" }).rangeEnd).toBeNull();
  });

  it("passes on unknown enum numbers", () => {
    expect(rangeFrom({ sort_order: 9 }).sortOrder).toBe(9);
  });

  it("keeps a oneof member that is zero", () => {
    const bytes = messageFromJson("etcdserverpb.TxnRequest", {
      compare: [{ key: "YQ==", target: "CREATE", create_revision: "0" }],
    });
    expect(TxnRequest.decode(bytes).compare[0]).toMatchObject({ targetUnion: "createRevision" });
  });

  it.each<[string, JsonValue, string]>([
    ["a list for the message", [], "expected an object, given an array"],
    ["a number for bytes", { key: 5 }, "key: expected bytes in base64, given 5"],
    ["broken base64", { key: "a" }, 'key: expected bytes in base64, given "a"'],
    ["base64 of two alphabets", { key: "+_==" }, 'key: expected bytes in base64, given "+_=="'],
    ["base64 with wrong padding", { key: "QUI==" }, 'key: expected bytes in base64, given "QUI=="'],
    [
      "a fraction for an integer",
      { limit: 1.5 },
      "limit: expected an integer, as a number or a string, given 1.5",
    ],
    [
      "words for an integer",
      { limit: "ten" },
      'limit: expected an integer, as a number or a string, given "ten"',
    ],
    ["zeros before an integer", { limit: "010" }, "limit: expected an integer, as a number or a string"],
    [
      "an integer beyond 64 bits",
      { limit: "9223372036854775808" },
      "limit: expected an integer from -9223372036854775808 to 9223372036854775807, given " +
        '"9223372036854775808"',
    ],
    ["text for a flag", { keys_only: "true" }, 'keys_only: expected true or false, given "true"'],
    [
      "an unknown enum name",
      { sort_order: "UP" },
      'sort_order: expected one of NONE, ASCEND, DESCEND, given "UP"',
    ],
    [
      "an inherited name for an enum",
      { sort_order: "toString" },
      "sort_order: expected one of NONE, ASCEND, DESCEND",
    ],
    ["one field under two names", { range_end: "YQ==", rangeEnd: "YQ==" }, "rangeEnd: given twice"],
  ])("refuses %s", (_, json, text) => {
    expect(() => rangeFrom(json)).toThrow(JsonMappingError);
    expect(() => rangeFrom(json)).toThrow(text);
  });

  it("names the path of a mistake in a nested field", () => {
    const json = { success: [{}, { request_txn: { compare: [{ key: "YQ==" }, { range_end: 1 }] } }] };
    expect(() => messageFromJson("etcdserverpb.TxnRequest", json)).toThrow(
      "success[1].request_txn.compare[1].range_end: expected bytes in base64, given 1",
    );
  });

  it("refuses two members of one oneof", () => {
    const json = { compare: [{ version: 1, mod_revision: 2 }] };
    expect(() => messageFromJson("etcdserverpb.TxnRequest", json)).toThrow(
      "compare[0].mod_revision: another member of target_union is given too",
    );
  });

  it("refuses endless nesting", () => {
    let json: JsonValue = {};
    for (let depth = 0; depth < 20_000; depth += 1) json = { success: [{ request_txn: json }] };
    expect(() => messageFromJson("etcdserverpb.TxnRequest", json)).toThrow("nested more than 512 deep");
  });

  it("does not treat names of Object.prototype as fields", () => {
    expect(
      messageFromJson("etcdserverpb.RangeRequest", parseJson('{"__proto__":{"key":"YQ=="}}')),
    ).toHaveLength(0);
  });
});

describe("parseJson", () => {
  it.each(["[", '{"a":', '[{"a":'])("refuses endless nesting by %s as invalid JSON", (opening) => {
    expect(() => parseJson(opening.repeat(100_000))).toThrow(SyntaxError);
    expect(() => parseJson(`{"b":"[","a":${"[".repeat(4000)}${"]".repeat(4000)}}`)).toThrow(SyntaxError);
  });

  it("accepts a transaction at the nesting limit, and ignores brackets in strings", () => {
    let json = '{"failure":[]}';
    for (let depth = 0; depth < 255; depth += 1) json = `{"success":[{"request_txn":${json}}]}`;
    expect(() => messageFromJson("etcdserverpb.TxnRequest", parseJson(json))).not.toThrow();
    const text = `\\"${"[".repeat(5000)}`;
    expect(parseJson(JSON.stringify({ text }))).toEqual({ text });
  });

  it("finds the end of a string that ends with a backslash", () => {
    const text = `{"a":"\\\\","id":9007199254740993,"b":"\\\\\\"9007199254740993"}`;
    expect(parseJson(text)).toEqual({ a: "\\", id: 9007199254740993n, b: '\\"9007199254740993' });
  });

  it("takes no time for numbers that are too long for any field", () => {
    const started = performance.now();
    const json = parseJson(`{"limit":${"9".repeat(1_000_000)}}`);
    expect(() => rangeFrom(json)).toThrow("limit: expected an integer");
    // A bigint with so many digits takes several times as long.
    expect(performance.now() - started).toBeLessThan(500);
  });
});

describe("messageToJson", () => {
  it("writes 64-bit integers as strings, bytes in base64, enums by name, and omits zeros", () => {
    const bytes = etcdserverpb.WatchResponse.encode({
      header: { revision: 5, raftTerm: 2 },
      created: false,
      events: [{ type: 1, kv: { key: utf8("a"), modRevision: 5 } }, { kv: { key: utf8("b") } }],
    }).finish();
    expect(messageToJson("etcdserverpb.WatchResponse", bytes)).toEqual({
      header: { revision: "5", raft_term: "2" },
      events: [{ type: "DELETE", kv: { key: "YQ==", mod_revision: "5" } }, { kv: { key: "Yg==" } }],
    });
  });

  it("writes ids above 2^63 without a sign", () => {
    const bytes = messageFromJson("etcdserverpb.ResponseHeader", { cluster_id: "14841639068965178418" });
    expect(messageToJson("etcdserverpb.ResponseHeader", bytes)).toEqual({
      cluster_id: "14841639068965178418",
    });
  });

  it.each(["2147483648", "4294967295", "4294967296", "-4294967296", "9223372036854775807"])(
    "writes the integer %s",
    (ID) => {
      const type = "etcdserverpb.LeaseRevokeRequest";
      expect(messageToJson(type, messageFromJson(type, { ID }))).toEqual({ ID });
    },
  );

  it("keeps the chosen member of a oneof, and messages that are present but empty", () => {
    const bytes = TxnRequest.encode({
      compare: [{ target: Compare.CompareTarget.CREATE, createRevision: 0 }],
      success: [{ requestRange: {} }],
    }).finish();
    expect(messageToJson("etcdserverpb.TxnRequest", bytes)).toEqual({
      compare: [{ target: "CREATE", create_revision: "0" }],
      success: [{ request_range: {} }],
    });
  });

  it("reverses messageFromJson", () => {
    const json = {
      compare: [{ result: "GREATER", target: "VALUE", key: "YQ==", value: "", range_end: "Yg==" }],
      success: [{ request_put: { key: "YQ==", value: "AAEC", lease: "-1", prev_kv: true } }, {}],
      failure: [{ request_delete_range: { key: "YQ==" } }],
    };
    expect(
      messageToJson("etcdserverpb.TxnRequest", messageFromJson("etcdserverpb.TxnRequest", json)),
    ).toEqual(json);
  });
});
