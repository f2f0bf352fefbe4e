import { described } from "../values/bytes";
import { invalidArgument } from "../errors";
import { warnOnce } from "../warnings";
import type { CallOptions } from "./pending-call";

type Check = readonly [mustBe: string, test: (value: unknown) => boolean];

const isNumber = (value: unknown): boolean => typeof value === "number" && !Number.isNaN(value);

const BOOLEAN: Check = ["true or false", (value) => typeof value === "boolean"];
/** Calls check that it is whole and not too large. */
const NUMBER: Check = ["a number", isNumber];
const SECONDS: Check = ["a number of seconds", (value) => isNumber(value) && (value as number) >= 0];
const AMOUNT: Check = [
  "a whole number above 0",
  (value) => Number.isSafeInteger(value) && (value as number) > 0,
];
const ID: Check = ["a bigint, such as lease.id", (value) => typeof value === "bigint"];
const isCondition = (value: unknown): boolean =>
  (value as { readonly message?: { readonly key?: unknown } } | null | undefined)?.message?.key !== undefined;
const FUNCTION: Check = ["a function", (value) => typeof value === "function"];

function oneOf(...allowed: readonly string[]): Check {
  return [
    allowed.map((each) => JSON.stringify(each)).join(" or "),
    (value) => allowed.includes(value as string),
  ];
}

/** What each option must be. An option means the same in every call that has it. */
const CHECKS = {
  timeoutMs: ["a number of milliseconds", (value) => isNumber(value) && (value as number) >= 0],
  signal: ["an AbortSignal, such as controller.signal", isSignal],
  onHeader: FUNCTION,
  onInterrupted: FUNCTION,
  lease: ID,
  id: ID,
  ttlSeconds: SECONDS,
  keepTtl: BOOLEAN,
  guard: ["a condition, such as lock.guard", isCondition],
  previous: BOOLEAN,
  ignoreValue: BOOLEAN,
  ignoreLease: BOOLEAN,
  revision: NUMBER,
  modRevision: NUMBER,
  serializable: BOOLEAN,
  limit: NUMBER,
  pageKeys: AMOUNT,
  keysOnly: BOOLEAN,
  times: BOOLEAN,
  countOnly: BOOLEAN,
  sortBy: oneOf("key", "version", "create", "mod", "value"),
  order: oneOf("ascending", "descending"),
  minModRevision: NUMBER,
  maxModRevision: NUMBER,
  minCreateRevision: NUMBER,
  maxCreateRevision: NUMBER,
  fromRevision: NUMBER,
  without: oneOf("puts", "deletes"),
  physical: BOOLEAN,
  keys: BOOLEAN,
  decode: FUNCTION,
  keysMax: AMOUNT,
  pendingMax: AMOUNT,
  attemptsMax: AMOUNT,
  concurrency: AMOUNT,
  // A delay is often computed from a time, which may have passed. So it may be negative.
  retryDelayMs: ["a number of milliseconds", isNumber],
  delayMs: ["a number of milliseconds", (value) => isNumber(value) && value !== Infinity],
  details: BOOLEAN,
  reuseId: BOOLEAN,
  skipAhead: BOOLEAN,
  onDead: FUNCTION,
  onNoLeader: FUNCTION,
  onError: FUNCTION,
  since: NUMBER,
  from: ["a key", (value) => typeof value === "string" || typeof value === "object"],
} as const satisfies Record<string, Check>;

export type OptionName = keyof typeof CHECKS;

const CALL: readonly OptionName[] = ["timeoutMs", "signal", "onHeader"];
const READ: readonly OptionName[] = ["revision", "serializable"];
const PUT: readonly OptionName[] = ["lease", "previous", "ignoreValue", "ignoreLease"];
const BOUNDS: readonly OptionName[] = [
  "minModRevision",
  "maxModRevision",
  "minCreateRevision",
  "maxCreateRevision",
];
const RANGE: readonly OptionName[] = [
  ...READ,
  "limit",
  "keysOnly",
  "countOnly",
  "sortBy",
  "order",
  ...BOUNDS,
];

/** The options of each call, and of the operations of transactions. */
const OPTIONS = {
  "this call": CALL,
  get: [...RANGE, ...CALL],
  range: [...RANGE, ...CALL],
  list: ["revision", "keysOnly", "pageKeys", ...CALL],
  put: [...PUT, "ttlSeconds", "keepTtl", "guard", ...CALL],
  create: ["lease", "ttlSeconds", "keepTtl", "guard", ...CALL],
  update: ["lease", "ttlSeconds", "keepTtl", "guard", ...CALL],
  delete: ["previous", "revision", "modRevision", "guard", ...CALL],
  deleteRange: ["previous", "guard", ...CALL],
  compact: ["physical", ...CALL],
  members: ["serializable", ...CALL],
  watch: ["fromRevision", "previous", "without", "signal", "onInterrupted"],
  informer: ["decode", "pageKeys", "keysMax", "pendingMax", "signal"],
  grantLease: ["id", ...CALL],
  timeToLive: ["keys", ...CALL],
  "operation.put": PUT,
  "operation.range": RANGE,
  "operation.delete": ["previous"],
  mutex: ["ttlSeconds"],
  session: ["ttlSeconds", ...CALL],
  transact: ["attemptsMax", "guard", ...CALL],
  "tx.put": ["lease", "ttlSeconds", "keepTtl"],
  "bucket.put": ["lease", "ttlSeconds", "keepTtl"],
  "tx.range": ["limit"],
  history: ["limit", "times", "timeoutMs", "signal"],
  deletedKeys: ["limit", "times", "timeoutMs", "signal"],
  queue: ["ttlSeconds", "attemptsMax", "onDead", "skipAhead"],
  "queue.add": ["id", "reuseId", "delayMs", "details", "guard", "signal", "timeoutMs"],
  "queue.in.add": ["id", "reuseId", "delayMs", "details"],
  "queue.reschedule": ["delayMs", "guard", "signal", "timeoutMs"],
  "job.release": ["delayMs"],
  "queue.retry": ["guard", "signal", "timeoutMs"],
  "queue.take": ["signal", "timeoutMs"],
  "queue.work": ["concurrency", "timeoutMs", "retryDelayMs", "onError", "signal"],
  "queue.counts": CALL,
  lock: ["signal", "timeoutMs"],
  usage: ["from", ...CALL],
  events: ["since", ...CALL],
  observe: ["signal", "onNoLeader"],
  waitFor: ["signal", "timeoutMs"],
} as const satisfies Record<string, readonly OptionName[]>;

export type CallName = keyof typeof OPTIONS;

/** Programs give these calls to `map`, which adds an index in the place of the options. */
const TAKE_AN_INDEX: ReadonlySet<CallName> = new Set([
  "this call",
  "members",
  "tx.range",
  "queue.in.add",
  "usage",
  "events",
  "observe",
]);

const PREFIX_ADVICE = "Give prefix(p) in place of a key, to range, list, watch or deleteRange.";

/** The calls that write without a condition of their own. `create` and `update` have one, which a further name may only repeat. */
const PLAIN_WRITES: ReadonlySet<string> = new Set([
  "put",
  "delete",
  "deleteRange",
  "operation.put",
  "operation.delete",
  "tx.put",
  "tx.delete",
  "bucket.put",
  "bucket.delete",
]);

/** The conditions of etcd v2, of NATS and of HTTP. */
const CONDITIONS: ReadonlySet<string> = new Set([
  "prevValue",
  "prevIndex",
  "prevExist",
  "previousSeq",
  "ifMatch",
  "ifNoneMatch",
]);

/**
 * These mean a condition on a number only if the options were written for the call. Programs also pass a key-value, a result or their
 * settings as options, and there they are data. Such an object has further fields that the call doesn't know.
 */
const CONDITIONS_OR_DATA: ReadonlySet<string> = new Set([
  ...["revision", "modRevision", "mod_revision", "createRevision", "create_revision", "version"],
  ...["ifRevision", "ifVersion", "expectedRevision", "expectedVersion", "rev", "cas"],
]);

/** Names that other clients have for an option, and ours. */
const OTHER_NAMES: Readonly<Record<string, string>> = {
  prevKv: "previous",
  revision: "fromRevision",
  startRevision: "fromRevision",
  modRevision: "revision",
  abortSignal: "signal",
  url: "servers",
  natsUrl: "servers",
  hosts: "servers",
  endpoints: "servers",
  nc: "connection",
  learner: "isLearner",
  ca: "trustedCaFile",
  caFile: "trustedCaFile",
};

/**
 * Warns of options that a call doesn't have, because a typo would silently remove a lease, a limit or a condition. The call goes on,
 * because programs pass one object of settings to several calls. An option that is `undefined` counts as missing.
 *
 * @param next The call that gets the result, if it has further options. Those stay, because programs may rely on their effect.
 * @returns The options without the unknown ones. Pass these on to another call, which would otherwise warn again.
 * @throws {QuorateError} INVALID_ARGUMENT: an option has a value of the wrong kind, or is a condition that a write can't check.
 */
export function checkOptions<Options extends object>(call: CallName, options: Options, next = call): Options {
  if (typeof options === "number" && TAKE_AN_INDEX.has(call)) return options;
  mustBeObject(call, options);
  const names = namesOf(call, options);
  refuseConditions(call, options, names);
  let hasUnknown = false;
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined) continue;
    if ((call === "queue.add" || call === "queue.in.add") && name === "id") checkJobId(value);
    else if (names.includes(name)) checkValue(name as OptionName, value);
    else {
      warnOfOption(call, name, names, name === "prefix" ? PREFIX_ADVICE : undefined);
      hasUnknown = true;
    }
  }
  if (!hasUnknown) return options;
  const known = [...names, ...namesOf(next, options)].filter((name) => name in options);
  return Object.fromEntries(known.map((name) => [name, options[name as keyof Options]])) as Options;
}

/** A key-value that is passed as options gives a delete no condition. */
function namesOf(call: CallName, options: object): readonly string[] {
  const names: readonly OptionName[] = OPTIONS[call];
  return call === "delete" && "createRevision" in options
    ? names.filter((name) => name !== "modRevision")
    : names;
}

/** Checks the values of the options that every call has. */
export function checkCallOptions({ timeoutMs, signal, onHeader }: CallOptions): void {
  checkValue("timeoutMs", timeoutMs);
  checkValue("signal", signal);
  checkValue("onHeader", onHeader);
}

/**
 * Like {@link checkOptions}, for options whose values the caller checks.
 *
 * @param advice What to do instead, by the name of a wrong option.
 */
export function checkNames(
  call: string,
  options: object,
  names: readonly string[],
  advice: Readonly<Record<string, string>> = {},
): void {
  mustBeObject(call, options);
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || names.includes(name)) continue;
    warnOfOption(call, name, names, Object.hasOwn(advice, name) ? advice[name] : undefined);
  }
}

/** Warns of options for a call that has none. Its other arguments may be anything, such as the index that `map` adds. */
export function checkNoOptions(call: string, extra: unknown): void {
  if (typeof extra !== "object" || extra === null) return;
  refuseConditions(call, extra, []);
  const name = Object.entries(extra).find(([, value]) => value !== undefined)?.[0];
  if (name !== undefined)
    warnOnce(
      "QUORATE_UNKNOWN_OPTION",
      `There is no option "${name}" of ${call}, which has none. It is ignored`,
    );
}

/** For a call that is only a part of a write, or has conditions of its own. @throws {QuorateError} INVALID_ARGUMENT: it was given a guard. */
export function refuseGuard(call: string, options: object): void {
  if ("guard" in options && options.guard !== undefined)
    throw invalidArgument(`${call} can't check a guard. Give it to transact, or to txn().if`);
}

/** Without its condition, a write would destroy what the caller has meant to protect. */
function refuseConditions(call: string, options: object, names: readonly string[]): void {
  if ((PLAIN_WRITES.has(call) || call === "queue.in.add") && !names.includes("guard"))
    refuseGuard(call, options);
  if (!PLAIN_WRITES.has(call)) return;
  const unknown = Object.entries(options).filter(([name, value]) => value != null && !names.includes(name));
  const mayBeCondition = ([name, value]: [string, unknown]): boolean =>
    name === "value"
      ? call.includes("delete")
      : CONDITIONS_OR_DATA.has(name) && typeof value !== "object" && /^\d+$/.test(String(value as string));
  const [name] =
    unknown.find(([one]) => CONDITIONS.has(one)) ??
    (unknown.every(mayBeCondition) ? unknown[0] : undefined) ??
    [];
  if (name === undefined) return;
  throw invalidArgument(
    `${call} can't check the condition "${name}". Use create, update, delete(key, { revision }), or the conditions of txn()`,
  );
}

function mustBeObject(call: string, options: unknown): void {
  if (typeof options !== "object" || options === null)
    throw invalidArgument(`The options of ${call} must be an object, not ${described(options)}`);
}

function warnOfOption(call: string, name: string, names: readonly string[], advice?: string): void {
  const meant =
    names.find((known) => known === OTHER_NAMES[name]) ?? names.find((known) => isAlike(name, known));
  const hint = advice ?? (meant === undefined ? "" : `Did you mean "${meant}"?`);
  warnOnce(
    "QUORATE_UNKNOWN_OPTION",
    `There is no option "${name}" of ${call}, so it is ignored. ${hint && `${hint} `}There are: ${names.join(", ")}`,
  );
}

/** True if one name begins with the other, or if they differ only in two neighbouring letters. */
function isAlike(given: string, known: string): boolean {
  const [one, other] = [given.toLowerCase().replaceAll("_", ""), known.toLowerCase()];
  const shorter = Math.min(one.length, other.length);
  let same = 0;
  while (same < shorter && one[same] === other[same]) same += 1;
  if (same === shorter) return same >= 3;
  for (let back = 1; same < shorter && one.at(-back) === other.at(-back); back += 1) same += 1;
  return same >= 3 && Math.max(one.length, other.length) - same <= 2;
}

function checkValue(name: OptionName, value: unknown): void {
  const [mustBe, test]: Check = CHECKS[name];
  if (value !== undefined && !test(value))
    throw invalidArgument(`The option ${name} must be ${mustBe}, not ${described(value)}`);
}

function checkJobId(id: unknown): void {
  const refusal = (given: string): Error =>
    invalidArgument(`The option id must be a text of 1 to 256 characters, not ${given}`);
  if (typeof id !== "string") throw refusal(described(id));
  if (id.length === 0 || id.length > 256) throw refusal(`a text of ${id.length} characters`);
  if (id.toWellFormed().includes("\uFFFD")) throw refusal("a text with U+FFFD or half of a character");
}

function isSignal(value: unknown): boolean {
  const { aborted, addEventListener } = (value ?? {}) as Partial<AbortSignal>;
  return typeof aborted === "boolean" && typeof addEventListener === "function";
}
