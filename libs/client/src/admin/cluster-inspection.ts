import {
  TIMED_REVISIONS_MAX,
  type Overview,
  type RevisionTime,
  type RevisionTimes,
  type Timeline,
  type Usage,
} from "@quorate/inspection";
import { decodeMessage, quorate } from "@quorate/protocol";
import { toBytes, type Bytes } from "../values/bytes";
import type { SendOnce } from "./cluster-membership";
import { withJson } from "../json";
import { CALL_OPTIONS, type CallOptions } from "../calls/pending-call";
import { CallDeclaration, option, type OptionsOf } from "../calls/options";

const { EventsRequest, OverviewRequest, RevisionTimesRequest, UsageRequest, Report } = quorate.api.v1;

export const USAGE_OPTIONS = {
  /** The key to start listing from, for pagination. */
  from: option<Bytes>("a key", (value) => typeof value === "string" || ArrayBuffer.isView(value)),
};
export type UsageOptions = OptionsOf<typeof USAGE_OPTIONS>;

export const EVENTS_OPTIONS = {
  /** Leaves out the cluster events that ended before this time, in milliseconds since 1970. */
  since: option<number>("a time in milliseconds since 1970", Number.isFinite),
};
export type EventsOptions = OptionsOf<typeof EVENTS_OPTIONS>;

/** The options that `usage` accepts, for validation. */
const USAGE_CALL = new CallDeclaration("usage", { ...USAGE_OPTIONS, ...CALL_OPTIONS });
/** The options that `events` accepts, for validation. */
const EVENTS_CALL = new CallDeclaration("events", { ...EVENTS_OPTIONS, ...CALL_OPTIONS });

/**
 * Reports the cluster's health, the sources of its load, and which keys use its space. The reports ignore the
 * client's namespace.
 */
export class ClusterInspection {
  readonly #send: SendOnce;

  constructor(dependencies: { readonly ask: SendOnce }) {
    this.#send = dependencies.ask;
  }

  /** Returns the members, the alarms and the recent load. This call also works after quorum loss. */
  async overview(options: CallOptions = {}): Promise<Overview> {
    return this.#fetchReport("overview", OverviewRequest.encode({}).finish(), options);
  }

  /**
   * Returns how much space the keys of a prefix and of its sub-prefixes use. The user must be allowed to read
   * all keys of the prefix.
   */
  async usage(prefix: Bytes = "", options: UsageOptions & CallOptions = {}): Promise<Usage> {
    const { from = "", ...callOptions } = USAGE_CALL.check(options);
    const request = { prefix: toBytes(prefix, "prefix"), from: toBytes(from, "key") };
    return this.#fetchReport("usage", UsageRequest.encode(request).finish(), callOptions);
  }

  /**
   * Returns the timeline of cluster events, such as elections and alarms. It also works after quorum loss.
   */
  async events(options: EventsOptions & CallOptions = {}): Promise<Timeline> {
    const { since = 0, ...callOptions } = EVENTS_CALL.check(options);
    const request = EventsRequest.encode({ since: Math.floor(since) }).finish();
    return this.#fetchReport("events", request, callOptions);
  }

  /**
   * Returns the approximate time at which each revision was written. Revisions without a known time are left
   * out.
   */
  async revisionTimes(
    revisions: readonly number[],
    options: CallOptions = {},
  ): Promise<Map<number, RevisionTime>> {
    const timesByRevision = new Map<number, RevisionTime>();
    for (let offset = 0; offset < revisions.length; offset += TIMED_REVISIONS_MAX) {
      const request = RevisionTimesRequest.encode({
        revisions: revisions.slice(offset, offset + TIMED_REVISIONS_MAX),
      });
      const { times } = await this.#fetchReport<RevisionTimes>("revisiontimes", request.finish(), options);
      for (const revisionTime of times) timesByRevision.set(revisionTime.revision, revisionTime);
    }
    return withJson(timesByRevision);
  }

  #fetchReport<T>(method: string, request: Uint8Array, options: CallOptions): Promise<T> {
    const decode = (payload: Uint8Array): T => JSON.parse(decodeMessage("Report", Report, payload).json) as T;
    return this.#send({ service: "maintenance", method }, request, options, decode);
  }
}
