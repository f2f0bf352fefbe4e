import { randomChance, randomInteger, randomPick, type Prng } from "@quorate/base";

/** Its strings have one character for each byte. */
export interface GeneratedCommand {
  readonly args: readonly string[];
  readonly input: string;
}

const toBinaryString = (text: string): string => Buffer.from(text).toString("latin1");

const TEXTS = [
  ...["a", "b", "0", "/", "=", "(", ")", "`", "$x", "%s", '{"a":"b"}', "it's", "\\", "\\n"],
  ...["é", "à", "💀", "\ufeff", "\ufffd", "x\u2028x", "x\u00a0x"],
].map(toBinaryString);
const NOT_UTF8 = ["\xff", "\xe9", "\x80", "\xed\xb2\x80", "\xc0\x80", "\xf0\x9f"];
const SPACES = [" ", "\t", "\n", "\r\n"];
const ESCAPES = String.raw`\a \b \f \n \r \t \v \\ \" \x00 \xff \xC3\xa9 \101 \377 \u00e9 \U0001f480`.split(
  " ",
);
const WRONG_ESCAPES = String.raw`\q \' \xg \400 \u12z \U00110000`.split(" ");
/** Few keys, so that commands meet. */
const KEYS = ["a", "a/1", "a/2", "ab", "b", "a\xff", "\xff", toBinaryString("é"), '{"k"}'];
const SWITCH_ENDS = ["", "", "", "=true", "=false", "=false", "=0", "=T"];
const SWITCHES = {
  put: ["--prev-kv", "--ignore-lease"],
  get: ["--prefix", "--from-key", "--keys-only"],
  del: ["--prefix", "--prefix", "--from-key", "--prev-kv"],
};

/**
 * Makes commands for keys. It leaves out what etcdctl itself gets wrong: single quotes, bytes that aren't
 * UTF-8 in double quotes, surplus words, and conditions on leases.
 */
export class CommandGenerator {
  constructor(private readonly prng: Prng) {}

  next(): GeneratedCommand {
    const verb = this.#pick(["put", "put", "get", "del", "txn", "txn", "txn"] as const);
    const output = this.#pick([[], [], ["--hex"], ["-w", "fields"], ["-w=json"]]);
    if (verb === "txn") {
      // The names in a transaction's JSON depend on etcdctl's version.
      const flags = output[0] === "-w=json" ? ["-i"] : output;
      return { args: [verb, ...flags], input: this.#transaction() };
    }
    const args = [verb, ...output, ...this.#flags(verb), "--", this.#pick(KEYS)];
    if (verb !== "put") return { args: [...args, ...this.#end()], input: "" };
    const value = this.#text([...TEXTS, ...NOT_UTF8, ...SPACES, "-", '"']);
    if (this.#chance(0.5)) return { args: [...args, value], input: "" };
    return { args, input: this.#pick(["", toBinaryString("\ufeff"), "\0", ""]) + value };
  }

  #transaction(): string {
    const blocks = [
      this.#some(1, () => this.#condition()),
      [this.#operation(), ...this.#some(1, () => this.#operation())],
      this.#some(1, () => this.#operation()),
    ];
    const end = this.#pick(["\n", "\n", "\r\n", " \n"]);
    return blocks.flatMap((lines) => [...lines, ""]).join(end) + end;
  }

  #condition(): string {
    const target = this.#pick(["ver", "version", "c", "create", "m", "mod", "val", "value"]);
    const number = this.#pick(['"0"', '"1"', '"+2"', '"30"', "`1`"]);
    const operator = this.#chance(0.05) ? ">=" : this.#pick(["=", "!=", "!=", "<", ">"]);
    const key = this.#chance(0.1) ? '"a\\\\"' : quoted(this.#pick(KEYS));
    return `${target}(${key}) ${operator} ${target.startsWith("val") ? this.#quotedValue() : number}`;
  }

  #operation(): string {
    const verb = this.#pick(["put", "put", "put", "get", "del"] as const);
    const key = this.#pick(KEYS);
    const value = this.#chance(0.5) ? this.#quotedValue() : `v${this.#text([...TEXTS, ...NOT_UTF8, '"'])}`;
    const words = [
      this.#chance(0.5) ? key : quoted(key),
      ...(verb === "put" ? [value] : this.#end().map(quoted)),
    ];
    const flags = this.#flags(verb);
    const all = this.#chance(0.5) ? [...words, ...flags] : [...flags, ...this.#some(1, () => "--"), ...words];
    return [verb, ...all].join(this.#pick([" ", " ", "\t", "  "]));
  }

  #quotedValue(): string {
    const plain = TEXTS.filter((text) => !/["\\]/.test(text));
    return `"${this.#text([...plain, ...ESCAPES, " "])}${this.#chance(0.1) ? this.#pick(WRONG_ESCAPES) : ""}"`;
  }

  #flags(verb: keyof typeof SWITCHES): string[] {
    const switches = this.#some(
      verb === "put" ? 1 : 2,
      () => this.#pick(SWITCHES[verb]) + this.#pick(SWITCH_ENDS),
    );
    if (verb !== "get") return switches;
    return [...switches, ...this.#pick([[], ["--limit", "2"], ["--sort-by=KEY", "--order=DESCEND"]])];
  }

  #end(): string[] {
    return this.#chance(0.3) ? [this.#pick(["", "", "b", "\xff\xff"])] : [];
  }

  #text(parts: readonly string[]): string {
    return this.#some(4, () => this.#pick(parts)).join("");
  }

  #some(most: number, make: () => string): string[] {
    return Array.from({ length: randomInteger(this.prng, 0, most) }, make);
  }

  #pick<T>(items: readonly T[]): T {
    return randomPick(this.prng, items);
  }

  #chance(chance: number): boolean {
    return randomChance(this.prng, chance);
  }
}

function quoted(bytes: string): string {
  return `"${bytes.replace(/[^\w/]/g, escaped)}"`;
}

/** Go and bash both read a byte in this form. */
export function escaped(byte: string): string {
  return `\\x${byte.charCodeAt(0).toString(16).padStart(2, "0")}`;
}
