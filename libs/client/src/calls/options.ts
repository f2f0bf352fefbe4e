/**
 * Declares the options of calls. Each option is written down once, with its check and its documentation. Its type comes from that
 * declaration, so the compiler and the check at run time can't disagree.
 *
 * A call obeys an option or refuses it. An ignored one would silently remove a TTL, a delay, a limit or a condition.
 */
import { invalidArgument } from "../errors";
import { described } from "../values/bytes";
import { isRecord } from "../values/record";

/** An option whose values have the type `T`. */
export interface Option<T> {
  /** Completes "The option X must be …". */
  readonly mustBe: string;
  readonly accepts: (value: unknown) => value is T;
  /** Names a wrong value, if its type alone doesn't show the mistake. */
  readonly describe?: (value: unknown) => string;
  /** Set for a condition: `undefined` is refused with this advice, because the write would happen unconditionally. */
  readonly ifUndefined?: string;
  readonly isRequired?: true;
}

/** Options by name. */
export type OptionGroup = Readonly<Record<string, Option<unknown>>>;

type ValueOf<Declared> = Declared extends Option<infer T> ? T : never;
type IsRequired = { readonly isRequired: true };

/** The object that a caller gives for a group of options. */
export type OptionsOf<Group extends OptionGroup> = {
  readonly [Name in keyof Group as Group[Name] extends IsRequired ? Name : never]: ValueOf<Group[Name]>;
} & {
  readonly [Name in keyof Group as Group[Name] extends IsRequired ? never : Name]?:
    ValueOf<Group[Name]> | undefined;
};

/** Allows no other options than those of the group. Symbols are options that only the library gives. */
type NoOthers<Given, Group> = Record<Exclude<keyof Given, keyof Group | symbol>, never>;

export function option<T>(mustBe: string, accepts: (value: unknown) => boolean): Option<T> {
  return { mustBe, accepts: accepts as Option<T>["accepts"] };
}

export function required<T>(declared: Option<T>): Option<T> & IsRequired {
  return { ...declared, isRequired: true };
}

export function callback<Callback extends (...given: never[]) => unknown>(): Option<Callback> {
  return option("a function", (value) => typeof value === "function");
}

export function oneOf<const Name extends string>(...allowed: readonly Name[]): Option<Name> {
  const names = allowed.map((name) => JSON.stringify(name));
  return option(names.join(" or "), (value) => allowed.includes(value as Name));
}

function numberThat(mustBe: string, accepts: (value: number) => boolean): Option<number> {
  return option(mustBe, (value) => typeof value === "number" && accepts(value));
}

export const BOOLEAN = option<boolean>("true or false", (value) => typeof value === "boolean");
export const STRING = option<string>("a string", (value) => typeof value === "string");
export const ID = option<bigint>("a bigint, such as lease.id", (value) => typeof value === "bigint");
export const AMOUNT = numberThat("a whole number above 0", (n) => Number.isSafeInteger(n) && n > 0);
export const LIMIT = numberThat(
  "a whole number above 0, or Infinity",
  (n) => n === Infinity || AMOUNT.accepts(n),
);
export const REVISION = numberThat(
  "a revision: a whole number from 0 to 2^53",
  (n) => Number.isSafeInteger(n) && n >= 0,
);
export const SECONDS = numberThat("a number of seconds above 0", (n) => n > 0 && n < Infinity);
/** The cluster raises the TTL of a lease to its minimum. */
export const LEASE_SECONDS = numberThat("a number of seconds", (n) => n >= 0 && n < Infinity);
export const MILLISECONDS = numberThat("a number of milliseconds", (n) => n >= 0);
export const POSITIVE_MILLISECONDS = numberThat("a number of milliseconds above 0", (n) => n > 0);
/** A delay is often computed from a time, which may have passed. So it may be negative. */
export const DELAY = numberThat("a number of milliseconds", (n) => n < Infinity);
export const SIGNAL = option<AbortSignal>("an AbortSignal, such as controller.signal", (value) => {
  const { aborted, addEventListener } = (value ?? {}) as Partial<AbortSignal>;
  return typeof aborted === "boolean" && typeof addEventListener === "function";
});

/** Our options, by the names that other clients have for them. */
const OUR_NAMES: ReadonlyMap<string, string> = new Map(
  Object.entries({
    ttl: "ttlSeconds",
    timeout: "timeoutMs",
    delay: "delayMs",
    jobId: "id",
    attempts: "attemptsMax",
    prevKv: "previous",
    revision: "fromRevision",
    startRevision: "fromRevision",
    abortSignal: "signal",
    url: "servers",
    natsUrl: "servers",
    hosts: "servers",
    endpoints: "servers",
    nc: "connection",
    creds: "credentialsFile",
    learner: "isLearner",
    ca: "trustedCaFile",
    caFile: "trustedCaFile",
    cert: "certFile",
    key: "keyFile",
  }),
);

/** The fields of a key-value and of a bucket's entry. A program may give either as options, to keep the key's `lease`. */
const KEY_VALUE_FIELDS = ["key", "value", "createRevision", "version", "lease"];
const KEY_VALUE_DATA = ["key", "keyText", "value", "text", "createRevision", "modRevision", "version"];

/** The options of one call. */
export class CallDeclaration<Group extends OptionGroup> {
  /** Every declaration of the library, by the name of its call. */
  static readonly all = new Map<string, CallDeclaration<OptionGroup>>();
  readonly options: ReadonlyMap<string, Option<unknown>>;
  readonly #required: readonly string[];

  /** @param advice What to do instead, by the name of an option that the call doesn't have. */
  constructor(
    private readonly call: string,
    group: Group,
    private readonly advice: Readonly<Record<string, string>> = {},
  ) {
    this.options = new Map(Object.entries(group));
    this.#required = Object.keys(group).filter((name) => group[name]!.isRequired);
    CallDeclaration.all.set(call, this);
  }

  /**
   * Checks what a caller has given. An option that is `undefined` counts as missing, unless it is a condition.
   *
   * @returns The options to use: without the fields of a key-value that are no options.
   * @throws {QuorateError} INVALID_ARGUMENT
   */
  check<Given extends OptionsOf<Group> & NoOthers<Given, Group>>(given: Given): Given {
    if (!isRecord(given))
      throw invalidArgument(`The options of ${this.call} must be an object, not ${described(given)}`);
    const options = "createRevision" in given ? this.#withoutKeyValue(given) : given;
    for (const name in options) this.#checkOption(name, options[name]);
    for (const name of this.#required)
      if (options[name] === undefined)
        throw invalidArgument(`${this.call} needs the option ${name}: ${this.options.get(name)!.mustBe}`);
    return options as Given;
  }

  #checkOption(name: string, value: unknown): void {
    const declared = this.options.get(name);
    if (value === undefined) {
      // Also a call without a guard must not take one for granted.
      if (declared === undefined && name === "guard") throw this.#unknown(name);
      if (declared?.ifUndefined === undefined) return;
      throw invalidArgument(`The option ${name} is undefined: ${declared.ifUndefined}`);
    }
    if (declared === undefined) throw this.#unknown(name);
    if (declared.accepts(value)) return;
    const { mustBe, describe = described } = declared;
    throw invalidArgument(`The option ${name} must be ${mustBe}, not ${describe(value)}`);
  }

  #unknown(name: string): Error {
    const names = [...this.options.keys()];
    const meant = names.find((ours) => ours === OUR_NAMES.get(name));
    const advice = Object.hasOwn(this.advice, name) ? this.advice[name] : meant && `Give "${meant}".`;
    const known = names.length === 0 ? "It has no options" : `Its options are: ${names.join(", ")}`;
    return invalidArgument(
      [`${this.call} has no option "${name}".`, advice, known].filter(Boolean).join(" "),
    );
  }

  #withoutKeyValue(given: Record<string, unknown>): Record<string, unknown> {
    if (!KEY_VALUE_FIELDS.every((field) => field in given)) return given;
    const unused = ["lease", "revision"].filter((field) => !this.options.has(field));
    const options = { ...given };
    for (const field of [...KEY_VALUE_DATA, ...unused]) delete options[field];
    return options;
  }
}

/** For a call without options. It may be given to `map`, which adds an index, so only an object counts as options. */
export function withoutOptions(
  call: string,
  advice?: Readonly<Record<string, string>>,
): (extra: unknown) => void {
  const declaration = new CallDeclaration(call, {}, advice);
  return (extra) => {
    if (typeof extra === "object" && extra !== null) declaration.check(extra);
  };
}

/** Returns the same advice for several options that a call doesn't have. */
export function adviceFor(names: readonly string[], advice: string): Record<string, string> {
  return Object.fromEntries(names.map((name) => [name, advice]));
}
