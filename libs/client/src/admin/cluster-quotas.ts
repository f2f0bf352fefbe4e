import { concatBytes, copyBytes, EMPTY_BYTES, pushAll } from "@quorate/base";
import { decodeMessage, quorate, saturatingNumber } from "@quorate/protocol";
import type { CallOptions } from "../calls/pending-call";
import { invalidArgument } from "../errors";
import { toBytes, describeValue, type Bytes } from "../values/bytes";
import type { SendAuth } from "./cluster-auth";
import { withJson } from "../json";
import { KeySpace } from "../kv/key-space";

const { QuotaSetRequest, QuotaSetResponse, QuotaRemoveRequest, QuotaListRequest, QuotaListResponse } =
  quorate.api.v1;

/** The prefix or the user that a quota applies to. */
export type QuotaOwner = { readonly prefix: Bytes } | { readonly user: string };

/** The limits of a quota. Each limit is an integer from 1 to 2^50. An omitted limit means no limit. */
export interface QuotaLimits {
  /** For a prefix: the bytes of its keys and their current values. */
  readonly bytes?: number | undefined;
  /** For a prefix: the number of its keys. */
  readonly keys?: number | undefined;
  /** For a prefix: the bytes of overwritten and deleted versions. Default: four times `bytes`. */
  readonly historyBytes?: number | undefined;
  /** The bytes of keys and values that may be written per second. */
  readonly writeRate?: number | undefined;
  /** For a user: the number of requests per second. */
  readonly requestRate?: number | undefined;
  /** For a user: the number of active leases. */
  readonly leases?: number | undefined;
  /** For a user: open watchers. */
  readonly watchers?: number | undefined;
}

/**
 * The current usage of a quota. The quota of a prefix has `bytes`, `keys` and `historyBytes`, and the quota
 * of a user has `leases`. `inspection.overview` reports the usage of rates and watchers.
 */
export interface QuotaUse {
  readonly bytes?: number;
  readonly keys?: number;
  readonly historyBytes?: number;
  readonly leases?: number;
}

/** The quota of a prefix or of a user. */
export interface Quota {
  readonly prefix: Uint8Array | undefined;
  readonly user: string | undefined;
  readonly limits: QuotaLimits;
  /** The current usage, to compare with `limits`. */
  readonly use: QuotaUse;
  /** True while the cluster counts the keys of a large prefix. Until then `use` is too low. */
  readonly isCounting: boolean;
}

/** The limits that each kind of quota can have. */
const LIMIT_NAMES = {
  prefix: ["bytes", "keys", "historyBytes", "writeRate"],
  user: ["writeRate", "requestRate", "leases", "watchers"],
} as const satisfies Record<string, readonly (keyof QuotaLimits)[]>;
const QUOTA_LIMIT_MAX = 2 ** 50;

/**
 * Manages the quotas of prefixes and users. In a namespace, prefixes are relative to the namespace, and the
 * empty prefix is the namespace itself.
 */
export class ClusterQuotas {
  readonly #send: SendAuth;
  /** The client's namespace, which adds its prefix to keys and removes it again. */
  readonly #keySpace: KeySpace;

  constructor(dependencies: { readonly send: SendAuth; readonly keys?: KeySpace }) {
    this.#keySpace = dependencies.keys ?? KeySpace.whole;
    this.#send = dependencies.send;
  }

  /** Sets the quota of a prefix or user, and replaces any earlier quota. Only root may call this. */
  async set(owner: QuotaOwner, limits: QuotaLimits, options: CallOptions = {}): Promise<Quota> {
    const ownerFields = toOwnerFields(owner, this.#keySpace);
    checkLimits("user" in ownerFields ? "user" : "prefix", limits);
    const definedLimits = Object.fromEntries(
      Object.entries(limits).filter(([, limit]) => limit !== undefined),
    );
    const request = QuotaSetRequest.encode({ ...ownerFields, limits: definedLimits }).finish();
    return this.#send("quotaset", request, options, true, (payload) =>
      toQuota(decodeMessage("QuotaSetResponse", QuotaSetResponse, payload).quota ?? {}, this.#keySpace)!,
    );
  }

  /**
   * Removes a quota. Only for root.
   *
   * @throws {QuorateError} NOT_FOUND: there is no such quota.
   */
  async remove(owner: QuotaOwner, options: CallOptions = {}): Promise<void> {
    const request = QuotaRemoveRequest.encode(toOwnerFields(owner, this.#keySpace)).finish();
    return this.#send("quotaremove", request, options, true, () => undefined);
  }

  /**
   * Returns quotas with their usage: first the quotas of prefixes in key order, then those of users. A user
   * other than root gets only their own quota, and the quotas of prefixes that they may read.
   *
   * @param owner Limits the result to the quota of this user, or to the quotas of this prefix and of the
   *   prefixes inside it.
   */
  async list(owner?: QuotaOwner, options: CallOptions = {}): Promise<Quota[]> {
    const ownerFields = owner === undefined ? {} : toOwnerFields(owner, this.#keySpace);
    const quotas: Quota[] = [];
    let nextPageKey: Uint8Array = EMPTY_BYTES;
    do {
      const request = QuotaListRequest.encode({ ...ownerFields, from: nextPageKey }).finish();
      nextPageKey = await this.#send("quotalist", request, options, false, (payload) => {
        const page = decodeMessage("QuotaListResponse", QuotaListResponse, payload);
        pushAll(
          quotas,
          page.quotas.flatMap((quota) => toQuota(quota, this.#keySpace) ?? []),
        );
        return copyBytes(page.next);
      });
    } while (nextPageKey.length > 0);
    return quotas;
  }
}

function toOwnerFields(
  owner: QuotaOwner,
  keySpace: KeySpace,
): { readonly prefix: Uint8Array } | { readonly user: string } {
  const { prefix, user } = (owner ?? {}) as { readonly prefix?: Bytes; readonly user?: string };
  if (prefix === undefined && typeof user === "string" && user !== "") return { user };
  const fullPrefix =
    prefix === undefined || user !== undefined
      ? EMPTY_BYTES
      : concatBytes([keySpace.prefix, toBytes(prefix, "prefix")]);
  if (fullPrefix.length > 0) return { prefix: fullPrefix };
  throw invalidArgument(
    "A quota belongs to { prefix } or to { user }: give one of them, and not an empty one",
  );
}

/**
 * Validates the names and values of quota limits. Without this check, a misspelled name would silently omit a
 * limit, and a fraction would be sent as a different number.
 */
function checkLimits(ownerKind: keyof typeof LIMIT_NAMES, limits: QuotaLimits): void {
  const allowedNames: readonly string[] = LIMIT_NAMES[ownerKind];
  const definedLimits = Object.entries<unknown>({ ...limits }).filter(([, limit]) => limit !== undefined);
  if (definedLimits.length === 0)
    throw invalidArgument(`A quota needs a limit. A ${ownerKind} has: ${allowedNames.join(", ")}`);
  for (const [name, limit] of definedLimits) {
    if (!allowedNames.includes(name))
      throw invalidArgument(`A ${ownerKind} has no limit "${name}". It has: ${allowedNames.join(", ")}`);
    if (typeof limit !== "number" || !Number.isInteger(limit) || limit < 1 || limit > QUOTA_LIMIT_MAX)
      throw invalidArgument(
        `The limit ${name} must be a whole number from 1 to 2^50, not ${describeValue(limit)}`,
      );
  }
}

/**
 * Converts a quota from its protobuf form.
 *
 * @returns `undefined` for a prefix outside of the namespace.
 */
function toQuota(
  { prefix, user, limits, use }: quorate.api.v1.Quota.$Properties,
  keySpace: KeySpace,
): Quota | undefined {
  const relativePrefix = user ? undefined : keySpace.ownKey(copyBytes(prefix ?? EMPTY_BYTES));
  if (!user && relativePrefix === undefined) return undefined;
  const usageNames = user ? (["leases"] as const) : (["bytes", "keys", "historyBytes"] as const);
  const limitEntries = LIMIT_NAMES[user ? "user" : "prefix"].map(
    (name) => [name, saturatingNumber(limits?.[name] ?? 0)] as const,
  );
  return withJson({
    prefix: relativePrefix,
    user: user || undefined,
    limits: Object.fromEntries(limitEntries.filter(([, limit]) => limit > 0)),
    use: Object.fromEntries(usageNames.map((name) => [name, saturatingNumber(use?.[name] ?? 0)])),
    isCounting: use?.counting === true,
  });
}
