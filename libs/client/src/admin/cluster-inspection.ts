import {
  TIMED_REVISIONS_MAX,
  type Overview,
  type RevisionTime,
  type RevisionTimes,
  type Timeline,
  type Usage,
} from "@quorate/inspection";
import { decodeMessage, quorate } from "@quorate/protocol";
import { bytesOf, type Bytes } from "../values/bytes";
import type { SendOnce } from "./cluster-membership";
import { withJson } from "../json";
import { CALL_OPTIONS, type CallOptions } from "../calls/pending-call";
import { CallDeclaration, option, type OptionsOf } from "../calls/options";

const { EventsRequest, OverviewRequest, RevisionTimesRequest, UsageRequest, Report } = quorate.api.v1;

export const USAGE_OPTIONS = {
  /** The key at which the entries begin. */
  from: option<Bytes>("a key", (value) => typeof value === "string" || ArrayBuffer.isView(value)),
};
export type UsageOptions = OptionsOf<typeof USAGE_OPTIONS>;

export const EVENTS_OPTIONS = {
  /** In milliseconds since 1970. Events that ended earlier are left out. */
  since: option<number>("a time in milliseconds since 1970", Number.isFinite),
};
export type EventsOptions = OptionsOf<typeof EVENTS_OPTIONS>;

const USAGE = new CallDeclaration("usage", { ...USAGE_OPTIONS, ...CALL_OPTIONS });
const EVENTS = new CallDeclaration("events", { ...EVENTS_OPTIONS, ...CALL_OPTIONS });

/** Tells how the cluster is doing, who loads it, and what fills it. It ignores the client's namespace. */
export class ClusterInspection {
  readonly #ask: SendOnce;

  constructor(dependencies: { readonly ask: SendOnce }) {
    this.#ask = dependencies.ask;
  }

  /** Returns members, alarms and the recent load. It works without a majority, too. */
  async overview(options: CallOptions = {}): Promise<Overview> {
    return this.#report("overview", OverviewRequest.encode({}).finish(), options);
  }

  /** Returns the sizes of a prefix and of its parts. The user must be allowed to read all its keys. */
  async usage(prefix: Bytes = "", options: UsageOptions & CallOptions = {}): Promise<Usage> {
    const { from = "", ...callOptions } = USAGE.check(options);
    const request = { prefix: bytesOf(prefix, "prefix"), from: bytesOf(from, "key") };
    return this.#report("usage", UsageRequest.encode(request).finish(), callOptions);
  }

  /** Returns what has happened to the cluster. It works without a majority, too. */
  async events(options: EventsOptions & CallOptions = {}): Promise<Timeline> {
    const { since = 0, ...callOptions } = EVENTS.check(options);
    const request = EventsRequest.encode({ since: Math.floor(since) }).finish();
    return this.#report("events", request, callOptions);
  }

  /** Returns about when revisions were written, by revision. Those without a known time are missing. */
  async revisionTimes(
    revisions: readonly number[],
    options: CallOptions = {},
  ): Promise<Map<number, RevisionTime>> {
    const found = new Map<number, RevisionTime>();
    for (let at = 0; at < revisions.length; at += TIMED_REVISIONS_MAX) {
      const request = RevisionTimesRequest.encode({
        revisions: revisions.slice(at, at + TIMED_REVISIONS_MAX),
      });
      const { times } = await this.#report<RevisionTimes>("revisiontimes", request.finish(), options);
      for (const time of times) found.set(time.revision, time);
    }
    return withJson(found);
  }

  #report<T>(method: string, request: Uint8Array, options: CallOptions): Promise<T> {
    const decode = (payload: Uint8Array): T => JSON.parse(decodeMessage("Report", Report, payload).json) as T;
    return this.#ask({ service: "maintenance", method }, request, options, decode);
  }
}
