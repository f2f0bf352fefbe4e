/**
 * Declares the options of calls. Each option is written down once, with its validation and its documentation.
 * The option's TypeScript type is derived from that declaration, so the compiler and the run-time check can't
 * disagree.
 *
 * A call either honours an option or rejects it. Ignoring an option would silently drop a TTL, a delay, a
 * limit or a condition.
 */
import { invalidArgument } from "../errors";
import { describeValue } from "../values/bytes";
import { isRecord } from "../values/record";

/** An option whose values have the type `T`. */
export interface Option<T> {
  /** Describes the valid values. The text completes the error message "The option X must be …". */
  readonly mustBe: string;
  readonly accepts: (value: unknown) => value is T;
  /** Describes an invalid value for the error message, if the value's type alone doesn't show the mistake. */
  readonly describe?: (value: unknown) => string;
  /**
   * Advice for the error message if the caller passes `undefined` for this option. Only options that make a
   * write conditional have it. They reject `undefined`, because the write would silently become
   * unconditional.
   */
  readonly ifUndefined?: string;
  readonly isRequired?: true;
}

/** Options by name. */
export type OptionGroup = Readonly<Record<string, Option<unknown>>>;

type ValueOf<DeclaredOption> = DeclaredOption extends Option<infer T> ? T : never;
type RequiredMarker = { readonly isRequired: true };

/** The type of the options object that a caller passes for a group of options. */
export type OptionsOf<Group extends OptionGroup> = {
  readonly [Name in keyof Group as Group[Name] extends RequiredMarker ? Name : never]: ValueOf<Group[Name]>;
} & {
  readonly [Name in keyof Group as Group[Name] extends RequiredMarker ? never : Name]?:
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

export function required<T>(declaredOption: Option<T>): Option<T> & RequiredMarker {
  return { ...declaredOption, isRequired: true };
}

export function callback<Callback extends (...args: never[]) => unknown>(): Option<Callback> {
  return option("a function", (value) => typeof value === "function");
}

export function oneOf<const Name extends string>(...allowed: readonly Name[]): Option<Name> {
  const quotedNames = allowed.map((name) => JSON.stringify(name));
  return option(quotedNames.join(" or "), (value) => allowed.includes(value as Name));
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
/** An option for a lease's TTL. 0 is allowed, because the cluster raises a smaller TTL to its minimum TTL. */
export const LEASE_SECONDS = numberOption("a number of seconds", (n) => n >= 0 && n < Infinity);
export const MILLISECONDS = numberOption("a number of milliseconds", (n) => n >= 0);
export const POSITIVE_MILLISECONDS = numberOption("a number of milliseconds above 0", (n) => n > 0);
/**
 * An option for a delay in milliseconds. Negative values are allowed, because a delay is often computed from
 * a time that may already have passed.
 */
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
 * An object with all of these fields is taken for a `KeyValue` or a `BucketEntry`. A program may pass such an
 * object as the options of a write, so that the key keeps its `lease`.
 */
const KEY_VALUE_FIELDS = ["key", "value", "createRevision", "version", "lease"];
/**
 * The data fields of a `KeyValue` or a `BucketEntry`. They are removed before such an object is validated as
 * options.
 */
const KEY_VALUE_DATA_FIELDS = ["key", "keyText", "value", "text", "createRevision", "modRevision", "version"];

/** Declares which options one API call accepts, and validates them. */
export class CallDeclaration<Group extends OptionGroup> {
  /** Every declaration of the library, by the name of its call. */
  static readonly all = new Map<string, CallDeclaration<OptionGroup>>();
  readonly options: ReadonlyMap<string, Option<unknown>>;
  readonly #requiredNames: readonly string[];

  /**
   * @param advice Hints for error messages, keyed by the name of an unsupported option. Each hint says what
   *   to do instead.
   */
  constructor(
    /** The name of the API call, for error messages. */
    private readonly call: string,
    group: Group,
    private readonly advice: Readonly<Record<string, string>> = {},
  ) {
    this.options = new Map(Object.entries(group));
    this.#requiredNames = Object.keys(group).filter((name) => group[name]!.isRequired);
    CallDeclaration.all.set(call, this);
  }

  /**
   * Validates the caller's options. An option that is `undefined` counts as omitted, except that an option
   * that makes a write conditional must not be `undefined`.
   *
   * @returns The options to use. If the caller passed a `KeyValue`, its data fields are removed.
   * @throws {QuorateError} INVALID_ARGUMENT
   */
  check<Given extends OptionsOf<Group> & NoExtraOptions<Given, Group>>(givenOptions: Given): Given {
    if (!isRecord(givenOptions))
      throw invalidArgument(
        `The options of ${this.call} must be an object, not ${describeValue(givenOptions)}`,
      );
    const options = "createRevision" in givenOptions ? this.#withoutKeyValue(givenOptions) : givenOptions;
    for (const name in options) this.#checkOption(name, options[name]);
    for (const name of this.#requiredNames)
      if (options[name] === undefined)
        throw invalidArgument(`${this.call} needs the option ${name}: ${this.options.get(name)!.mustBe}`);
    return options as Given;
  }

  #checkOption(name: string, value: unknown): void {
    const declaredOption = this.options.get(name);
    if (value === undefined) {
      // Reject `guard: undefined` even if the call has no such option, because the caller believes that the
      // call is guarded.
      if (declaredOption === undefined && name === "guard") throw this.#unknownOptionError(name);
      if (declaredOption?.ifUndefined === undefined) return;
      throw invalidArgument(`The option ${name} is undefined: ${declaredOption.ifUndefined}`);
    }
    if (declaredOption === undefined) throw this.#unknownOptionError(name);
    if (declaredOption.accepts(value)) return;
    const { mustBe, describe = describeValue } = declaredOption;
    throw invalidArgument(`The option ${name} must be ${mustBe}, not ${describe(value)}`);
  }

  #unknownOptionError(name: string): Error {
    const optionNames = [...this.options.keys()];
    const suggestion = optionNames.find((declaredName) => declaredName === OPTION_NAME_HINTS.get(name));
    const advice = Object.hasOwn(this.advice, name)
      ? this.advice[name]
      : suggestion && `Give "${suggestion}".`;
    const optionList =
      optionNames.length === 0 ? "It has no options" : `Its options are: ${optionNames.join(", ")}`;
    return invalidArgument(
      [`${this.call} has no option "${name}".`, advice, optionList].filter(Boolean).join(" "),
    );
  }

  #withoutKeyValue(givenOptions: Record<string, unknown>): Record<string, unknown> {
    if (!KEY_VALUE_FIELDS.every((field) => field in givenOptions)) return givenOptions;
    const unsupportedFields = ["lease", "revision"].filter((field) => !this.options.has(field));
    const options = { ...givenOptions };
    for (const field of [...KEY_VALUE_DATA_FIELDS, ...unsupportedFields]) delete options[field];
    return options;
  }
}

/**
 * Returns a check that rejects any options, for a call that takes none. Only an object counts as options,
 * because the call may be passed to `Array.map`, which adds an index argument.
 */
export function rejectOptions(
  call: string,
  advice?: Readonly<Record<string, string>>,
): (extraArgument: unknown) => void {
  const declaration = new CallDeclaration(call, {}, advice);
  return (extraArgument) => {
    if (typeof extraArgument === "object" && extraArgument !== null) declaration.check(extraArgument);
  };
}

/** Returns the same advice for several options that a call doesn't have. */
export function adviceFor(names: readonly string[], advice: string): Record<string, string> {
  return Object.fromEntries(names.map((name) => [name, advice]));
}
