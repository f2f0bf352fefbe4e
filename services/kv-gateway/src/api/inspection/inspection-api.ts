import { afterPrefix, copyBytes, decodeUtf8, type Clock, messageOf } from "@quorate/base";
import {
  TIMED_REVISIONS_MAX,
  type BrokerFacts,
  type CountedQueue,
  type Overview,
  type QueueFacts,
  type RevisionTimes,
  type Timeline,
  type TimelineQuery,
  type Usage,
} from "@quorate/inspection";
import { quorate } from "@quorate/protocol";
import type { Transport } from "@quorate/transport";
import {
  type LeaderNotice,
  decodeEventsRequest,
  decodeRevisionTimesRequest,
  decodeUsageRequest,
  type NodeMember,
  type StatusWithReports,
  type StatusWithTimeline,
} from "@quorate/wire";
import type { AuthView } from "../../middleware/auth/auth-view";
import type { Authenticator } from "../../middleware/auth/authenticator";
import type { ApiMethod } from "../../call/api-method";
import { definiteFailure, type RequestFailure } from "../../call/request-failure";
import type { MemberId } from "../../routing/leader-view";
import type { MemberDirectory } from "../../routing/member-directory";
import type { NodeQueries } from "../../routing/node-queries";
import type { CallOutcome } from "../../call/routed-call";
import type { MaintenanceApi } from "../maintenance/maintenance-api";
import { checkDecodable } from "../api-calls";
import { mostUpToDateStatus, buildOverview } from "./overview";
import { withOldestJobAge } from "./queue-sampler";
import type { QuotaSampler } from "./quota-sampler";
import { mergeEvents, mergeRevisionTimes } from "./timeline";
import { LastSeenServices, brokerDisplayName } from "./last-seen-services";
import { summarizeLineage } from "./lineage-summary";
import { UsageGrowth } from "./usage-growth";

export interface InspectionApiDependencies {
  readonly clusterName: string;
  /** Returns the cluster's identity, with those of the clusters that it replaces. */
  readonly lineage: () => LeaderNotice["lineage"];
  readonly transport: Pick<Transport, "status" | "broker">;
  readonly queries: NodeQueries;
  readonly directory: MemberDirectory;
  readonly maintenance: Pick<MaintenanceApi, "sendQuery">;
  readonly users: Pick<AuthView, "access">;
  readonly quotas: Pick<QuotaSampler, "mostUtilized">;
  /** Tests whether watches work. Passes the reason to `done` if they don't. */
  readonly probeWatches: (done: (fault: string | undefined) => void) => void;
  readonly login: Pick<Authenticator, "identify">;
  readonly clock: Clock;
  readonly wallClock: () => number;
}

const { EventsRequest, OverviewRequest, RevisionTimesRequest, UsageRequest, Report } = quorate.api.v1;
/**
 * A member that takes longer than this to respond counts as down. The web UI polls twice a second, so it
 * shows a failed member within two seconds.
 */
const MEMBER_STATUS_TIMEOUT_MS = 1000;
const QUEUE_COUNT_TIMEOUT_MS = 5000;
/**
 * The last job counts of the work queues are kept through this many failed counts in a row, and then dropped.
 */
const QUEUE_COUNT_FAILURES_MAX = 12;
/**
 * The lowest possible key, a single zero byte. As a `range_end` it means that the range has no upper bound.
 */
const ZERO_KEY = Uint8Array.of(0);

/**
 * Implements the Inspection service, which reports the cluster's overview, events, revision times and space
 * usage.
 */
export class InspectionApi {
  /** The job counts of the work queues, from the last call of {@link countQueues}. */
  queues: readonly QueueFacts[] = [];
  #consecutiveQueueCountFailures = 0;
  readonly #usageGrowth = new UsageGrowth();
  readonly #lastSeenServices = new LastSeenServices();
  /** The last known member list. It lets an overview name the members even while no member responds. */
  #members: readonly NodeMember[] = [];
  /** The overview that is being collected. Callers that arrive meanwhile share it. */
  #pendingOverview: Promise<Overview> | undefined;

  /**
   * The NATS broker that this gateway was last connected to. The transport forgets its broker when the
   * connection is lost, but the overview must then say which broker was lost.
   */
  #lastKnownBroker: BrokerFacts | undefined;

  constructor(private readonly dependencies: InspectionApiDependencies) {
    this.#lastKnownBroker = dependencies.transport.broker?.();
  }

  /**
   * Returns the cluster overview. The call also works without a quorum, because operators need it most then.
   * In that case permissions are checked against the last known users and roles.
   */
  readonly overview: ApiMethod = (request, { caller }, done) => {
    if (!checkDecodable(OverviewRequest, request, done)) return undefined;
    const { access } = this.dependencies.users;
    const isRoot = access !== undefined && access.checkRoot(caller) === undefined;
    this.#pendingOverview ??= this.#collectOverview().finally(() => (this.#pendingOverview = undefined));
    this.#pendingOverview.then(
      ({ details, ...publicOverview }) =>
        done(toJsonOutcome(isRoot && details ? { ...publicOverview, details } : publicOverview)),
      (error: unknown) => done(toJsonOutcome(unreadableResponseFailure(error))),
    );
    return undefined;
  };

  /**
   * Returns the cluster's events. Like the overview, it works without a quorum, and hides details from users
   * without the role root.
   */
  readonly events: ApiMethod = (request, { caller }, done) => {
    if (!checkDecodable(EventsRequest, request, done)) return undefined;
    const { users, wallClock } = this.dependencies;
    const isRoot = users.access !== undefined && users.access.checkRoot(caller) === undefined;
    this.#respondFromTimelines({ since: decodeEventsRequest(request) }, done, (statuses) => ({
      time: wallClock(),
      events: mergeEvents(statuses, isRoot),
    }));
    return undefined;
  };

  readonly revisionTimes: ApiMethod = (request, _context, done) => {
    if (!checkDecodable(RevisionTimesRequest, request, done)) return undefined;
    const revisions = decodeRevisionTimesRequest(request);
    if (revisions.length > TIMED_REVISIONS_MAX)
      done(
        toJsonOutcome(
          definiteFailure("too-many-revisions", `quorate: ask for ${TIMED_REVISIONS_MAX} revisions at most`),
        ),
      );
    else
      this.#respondFromTimelines({ revisions }, done, (statuses) => ({
        times: mergeRevisionTimes(statuses),
      }));
    return undefined;
  };

  /** Returns the space usage of a prefix. The caller needs the permission to read every key of the prefix. */
  readonly usage: ApiMethod = (bytes, context, done) => {
    if (!checkDecodable(UsageRequest, bytes, done)) return undefined;
    const request = decodeUsageRequest(bytes);
    const { prefix } = request;
    const range = { key: prefix.length === 0 ? ZERO_KEY : prefix, rangeEnd: afterPrefix(prefix) ?? ZERO_KEY };
    this.dependencies.login.identify(context, "current", (loginOrFailure) => {
      if ("code" in loginOrFailure) return done(toJsonOutcome(loginOrFailure));
      const permissionError = loginOrFailure.access.checkRead(loginOrFailure.caller, range);
      if (permissionError !== undefined) return done(toJsonOutcome(definiteFailure(permissionError.code)));
      this.measureUsage(request, context.timeoutMs, (result) => done(toJsonOutcome(result)));
    });
    return undefined;
  };

  /**
   * Queries a member for the space usage of a prefix, and adds how much each size has grown since earlier
   * samples. The caller's permissions are not checked.
   */
  measureUsage(
    request: { readonly prefix: Uint8Array; readonly from: Uint8Array },
    timeoutMs: number,
    done: (result: Usage | RequestFailure) => void,
  ): void {
    const { maintenance, clock } = this.dependencies;
    const query = { kind: "usage", bytes: UsageRequest.encode(request).finish() } as const;
    maintenance.sendQuery(query, { timeoutMs, requireLeader: false }, (outcome) => {
      if (outcome.kind === "failed") return done(outcome.failure);
      let usageWithGrowth: Usage;
      try {
        const usage = JSON.parse(decodeUtf8(outcome.bytes)) as Usage;
        usageWithGrowth = this.#usageGrowth.withGrowth(usage, clock.now());
        if (request.from.length === 0) this.#usageGrowth.record(usage, clock.now());
      } catch (error) {
        return done(unreadableResponseFailure(error));
      }
      done(usageWithGrowth);
    });
  }

  /**
   * Queries a member for the job counts of the work queues. If the query fails only a few times in a row, the
   * last counts are kept. A gap in the metrics would reset the timers of alerts.
   */
  async countQueues(): Promise<void> {
    const { maintenance, wallClock } = this.dependencies;
    const outcome = await new Promise<CallOutcome>((resolve) =>
      maintenance.sendQuery(
        { kind: "queues" },
        { timeoutMs: QUEUE_COUNT_TIMEOUT_MS, requireLeader: false },
        (response) =>
          resolve(response.kind === "ok" ? { ...response, bytes: copyBytes(response.bytes) } : response),
      ),
    );
    this.#consecutiveQueueCountFailures = outcome.kind === "ok" ? 0 : this.#consecutiveQueueCountFailures + 1;
    if (outcome.kind !== "ok" && this.#consecutiveQueueCountFailures <= QUEUE_COUNT_FAILURES_MAX) return;
    const queues = outcome.kind === "ok" ? (JSON.parse(decodeUtf8(outcome.bytes)) as CountedQueue[]) : [];
    const revisions = queues.flatMap(({ readyRevision }) => readyRevision ?? []);
    const revisionTimes =
      revisions.length === 0 ? [] : mergeRevisionTimes(await this.#queryTimelines({ revisions }));
    this.queues = queues.map((queue) => withOldestJobAge(queue, revisionTimes, wallClock()));
  }

  #respondFromTimelines(
    query: TimelineQuery,
    done: (outcome: CallOutcome) => void,
    buildReport: (statuses: readonly StatusWithTimeline[]) => Timeline | RevisionTimes,
  ): void {
    void this.#queryTimelines(query)
      // If no member responded, fail with a timeout. An empty timeline would wrongly tell the caller that
      // nothing has happened.
      .then((statuses) => (statuses.length === 0 ? definiteFailure("timeout") : buildReport(statuses)))
      .catch(unreadableResponseFailure)
      .then((result) => done(toJsonOutcome(result)));
  }

  async #queryTimelines(query: TimelineQuery): Promise<StatusWithTimeline[]> {
    const { directory, queries } = this.dependencies;
    const queryMember = (member: MemberId): Promise<StatusWithTimeline | undefined> =>
      new Promise((resolve) => queries.timeline(member, query, MEMBER_STATUS_TIMEOUT_MS, resolve));
    return (await Promise.all([...directory.all].map(queryMember))).filter((status) => status !== undefined);
  }

  async #collectOverview(): Promise<Overview> {
    const { directory, wallClock, quotas, transport } = this.dependencies;
    const watchProbeResult = new Promise<string | undefined>(this.dependencies.probeWatches);
    const knownMemberIds = new Set([...directory.all, ...this.#members.map(({ id }) => id)]);
    const statuses = await this.#queryStatuses([...knownMemberIds]);
    this.#members = mostUpToDateStatus(statuses)?.members ?? this.#members;
    const newMemberStatuses = await this.#queryStatuses(
      this.#members.map(({ id }) => id).filter((id) => !knownMemberIds.has(id)),
    );
    const overview = buildOverview(this.#members, [...statuses, ...newMemberStatuses], wallClock());
    // If no member responds, the test of the watches necessarily fails too. That is not the fault of a watch
    // fan-out, so no watch fault is reported.
    const watchFault = statuses.length === 0 ? undefined : await watchProbeResult;
    const members = this.#lastSeenServices.addUnresponsiveSince(overview.members, overview.time);
    const reports = [...statuses, ...newMemberStatuses].flatMap((status) => status.notes);
    const services = this.#lastSeenServices.services(reports, members, overview.time);
    const gatewayActivity = this.#lastSeenServices.activity(reports, overview.time);
    const queues = this.queues.length === 0 ? undefined : this.queues;
    const isWithoutBroker = transport.status !== "connected" || undefined;
    this.#lastKnownBroker = transport.broker?.() ?? this.#lastKnownBroker;
    const lostBroker = isWithoutBroker &&
      this.#lastKnownBroker && {
        ...this.#lastKnownBroker,
        name: brokerDisplayName(this.#lastKnownBroker.name),
      };
    const details = {
      ...overview.details,
      quotas: quotas.mostUtilized,
      queues,
      services,
      activity: gatewayActivity,
      lostBroker,
    };
    const lineage = summarizeLineage(this.dependencies.lineage());
    return {
      ...overview,
      cluster: this.dependencies.clusterName,
      lineage,
      members,
      watchFault,
      isWithoutBroker,
      details,
    };
  }

  async #queryStatuses(members: readonly MemberId[]): Promise<StatusWithReports[]> {
    const queryMember = (member: MemberId): Promise<StatusWithReports | undefined> =>
      new Promise((resolve) =>
        this.dependencies.queries.statusReports(member, MEMBER_STATUS_TIMEOUT_MS, resolve),
      );
    return (await Promise.all(members.map(queryMember))).filter((status) => status !== undefined);
  }
}

function toJsonOutcome(result: Overview | Usage | Timeline | RevisionTimes | RequestFailure): CallOutcome {
  if ("code" in result) return { kind: "failed", failure: result };
  return { kind: "ok", bytes: Report.encode({ json: JSON.stringify(result) }).finish() };
}

function unreadableResponseFailure(error: unknown): RequestFailure {
  return definiteFailure("internal", `cannot read a member's answer: ${messageOf(error)}`);
}
