/**
 * Declares the options of calls. Each option is written down once, with its check and its documentation. Its
 * type comes from that declaration, so the compiler and the check at run time can't disagree.
 *
 * A call obeys an option or refuses it. An ignored one would silently remove a TTL, a delay, a limit or a
 * condition.
 */
import { invalidArgument } from "../errors";
import { describeValue } from "../values/bytes";
import { isRecord } from "../values/record";

/** An option whose values have the type `T`. */
export interface Option<T> {
  /** Completes "The option X must be …". */
  readonly mustBe: string;
  readonly accepts: (value: unknown) => value is T;
  /** Names a wrong value, if its type alone doesn't show the mistake. */
  readonly describe?: (value: unknown) => string;
  /**
   * Set for an option that makes a write conditional. `undefined` is rejected with this advice, because the
   * write would become unconditional.
   */
  readonly ifUndefined?: string;
  readonly isRequired?: true;
}

/** Options by name. */
export type OptionGroup = Readonly<Record<string, Option<unknown>>>;

type ValueOf<Declared> = Declared extends Option<infer T> ? T : never;
type IsRequired = { readonly isRequired: true };

/** The type of the options object that a caller passes for a group of options. */
export type OptionsOf<Group extends OptionGroup> = {
  readonly [Name in keyof Group as Group[Name] extends IsRequired ? Name : never]: ValueOf<Group[Name]>;
} & {
  readonly [Name in keyof Group as Group[Name] extends IsRequired ? never : Name]?:
    ValueOf<Group[Name]> | undefined;
};

/**
 * Forbids options that the group doesn't declare. Symbol keys are allowed: they are the library's internal
 * options.
 */
type NoExtraOptions<Given, Group> = Record<Exclude<keyof Given, keyof Group | symbol>, never>;

export function option<T>(mustBe: string, accepts: (value: unknown) => boolean): Option<T> {
  return { mustBe, accepts: accepts as Option<T>["accepts"] };
}

export function required<T>(declared: Option<T>): Option<T> & IsRequired {
  return { ...declared, isRequired: true };
}

export function callback<Callback extends (...args: never[]) => unknown>(): Option<Callback> {
  return option("a function", (value) => typeof value === "function");
}

export function oneOf<const Name extends string>(...allowed: readonly Name[]): Option<Name> {
  const names = allowed.map((name) => JSON.stringify(name));
  return option(names.join(" or "), (value) => allowed.includes(value as Name));
}

function numberOption(mustBe: string, accepts: (value: number) => boolean): Option<number> {
  return option(mustBe, (value) => typeof value === "number" && accepts(value));
}

export const BOOLEAN = option<boolean>("true or false", (value) => typeof value === "boolean");
export const STRING = option<string>("a string", (value) => typeof value === "string");
export const ID = option<bigint>("a bigint, such as lease.id", (value) => typeof value === "bigint");
export const POSITIVE_INTEGER = numberOption(
  "a whole number above 0",
  (n) => Number.isSafeInteger(n) && n > 0,
);
export const LIMIT = numberOption(
  "a whole number above 0, or Infinity",
  (n) => n === Infinity || POSITIVE_INTEGER.accepts(n),
);
export const REVISION = numberOption(
  "a revision: a whole number from 0 to 2^53",
  (n) => Number.isSafeInteger(n) && n >= 0,
);
export const SECONDS = numberOption("a number of seconds above 0", (n) => n > 0 && n < Infinity);
/** A lease's TTL. 0 is allowed, because the cluster raises a TTL to its minimum. */
export const LEASE_SECONDS = numberOption("a number of seconds", (n) => n >= 0 && n < Infinity);
export const MILLISECONDS = numberOption("a number of milliseconds", (n) => n >= 0);
export const POSITIVE_MILLISECONDS = numberOption("a number of milliseconds above 0", (n) => n > 0);
/** A delay is often computed from a time, which may have passed. So it may be negative. */
export const DELAY = numberOption("a number of milliseconds", (n) => n < Infinity);
export const SIGNAL = option<AbortSignal>("an AbortSignal, such as controller.signal", (value) => {
  const { aborted, addEventListener } = (value ?? {}) as Partial<AbortSignal>;
  return typeof aborted === "boolean" && typeof addEventListener === "function";
});

/** Maps option names of other client libraries to ours, for the "did you mean" hint in an error. */
const OPTION_NAME_HINTS: ReadonlyMap<string, string> = new Map(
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

/**
 * The fields that identify a `KeyValue` or a `BucketEntry`. A program may pass either as options, to keep the
 * key's `lease`.
 */
const KEY_VALUE_FIELDS = ["key", "value", "createRevision", "version", "lease"];
/** The fields of such an object that are data, and are removed before it is checked as options. */
const KEY_VALUE_DATA = ["key", "keyText", "value", "text", "createRevision", "modRevision", "version"];

/** Declares which options one API call accepts, and validates them. */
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
   * Validates the caller's options. An option that is `undefined` counts as missing, unless it is a
   * condition.
   *
   * @returns The options to use. If the caller passed a `KeyValue`, its data fields are removed.
   * @throws {QuorateError} INVALID_ARGUMENT
   */
  check<Given extends OptionsOf<Group> & NoExtraOptions<Given, Group>>(input: Given): Given {
    if (!isRecord(input))
      throw invalidArgument(`The options of ${this.call} must be an object, not ${describeValue(input)}`);
    const options = "createRevision" in input ? this.#withoutKeyValue(input) : input;
    for (const name in options) this.#checkOption(name, options[name]);
    for (const name of this.#required)
      if (options[name] === undefined)
        throw invalidArgument(`${this.call} needs the option ${name}: ${this.options.get(name)!.mustBe}`);
    return options as Given;
  }

  #checkOption(name: string, value: unknown): void {
    const declared = this.options.get(name);
    if (value === undefined) {
      // Reject `guard: undefined` also if the call has no such option: the caller believes that the call is
      // guarded.
      if (declared === undefined && name === "guard") throw this.#unknownOptionError(name);
      if (declared?.ifUndefined === undefined) return;
      throw invalidArgument(`The option ${name} is undefined: ${declared.ifUndefined}`);
    }
    if (declared === undefined) throw this.#unknownOptionError(name);
    if (declared.accepts(value)) return;
    const { mustBe, describe = describeValue } = declared;
    throw invalidArgument(`The option ${name} must be ${mustBe}, not ${describe(value)}`);
  }

  #unknownOptionError(name: string): Error {
    const names = [...this.options.keys()];
    const suggestion = names.find((declaredName) => declaredName === OPTION_NAME_HINTS.get(name));
    const advice = Object.hasOwn(this.advice, name)
      ? this.advice[name]
      : suggestion && `Give "${suggestion}".`;
    const optionList = names.length === 0 ? "It has no options" : `Its options are: ${names.join(", ")}`;
    return invalidArgument(
      [`${this.call} has no option "${name}".`, advice, optionList].filter(Boolean).join(" "),
    );
  }

  #withoutKeyValue(input: Record<string, unknown>): Record<string, unknown> {
    if (!KEY_VALUE_FIELDS.every((field) => field in input)) return input;
    const unused = ["lease", "revision"].filter((field) => !this.options.has(field));
    const options = { ...input };
    for (const field of [...KEY_VALUE_DATA, ...unused]) delete options[field];
    return options;
  }
}

/**
 * Returns the check for a call that has no options. Such a function may be passed to `map`, which adds an
 * index argument, so only an object counts as options.
 */
export function rejectOptions(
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
