import { afterPrefix, copyOf, textOf, type Clock, messageOf } from "@quorate/base";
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
  type StatusWithNotes,
  type StatusWithTimeline,
} from "@quorate/wire";
import type { AuthView } from "../../middleware/auth/auth-view";
import type { Login } from "../../middleware/auth/login";
import type { ApiMethod } from "../../call/api-method";
import { definite, type RequestFailure } from "../../call/request-failure";
import type { MemberId } from "../../routing/leader-view";
import type { MemberDirectory } from "../../routing/member-directory";
import type { NodeQueries } from "../../routing/node-queries";
import type { CallOutcome } from "../../call/routed-call";
import type { MaintenanceApi } from "../maintenance/maintenance-api";
import { isReadable } from "../api-calls";
import { newestOf, overviewOf } from "./overview";
import { withAge } from "./queue-sampler";
import type { QuotaSampler } from "./quota-sampler";
import { eventsIn, timesIn } from "./timeline";
import { LastSeenServices, shownBrokerName } from "./last-seen-services";
import { lineageFactsOf } from "./lineage-facts";
import { UsageGrowth } from "./usage-growth";

export interface InspectionApiDependencies {
  readonly clusterName: string;
  readonly lineage: () => LeaderNotice["lineage"];
  readonly transport: Pick<Transport, "status" | "broker">;
  readonly queries: NodeQueries;
  readonly directory: MemberDirectory;
  readonly maintenance: Pick<MaintenanceApi, "ask">;
  readonly users: Pick<AuthView, "access">;
  readonly quotas: Pick<QuotaSampler, "fullest">;
  readonly probeWatches: (verdict: (fault: string | undefined) => void) => void;
  readonly login: Pick<Login, "of">;
  readonly clock: Clock;
  readonly wallClock: () => number;
}

const { EventsRequest, OverviewRequest, RevisionTimesRequest, UsageRequest, Report } = quorate.api.v1;
/** A member that takes longer counts as down. The page asks twice a second, and so shows a loss within two seconds. */
const ANSWER_MS = 1000;
const QUEUES_MS = 5000;
const QUEUE_FAILURES_MAX = 12;
/** The lowest key. As the end of a range it means no end. */
const ZERO = Uint8Array.of(0);

/** The Inspection service. */
export class InspectionApi {
  /** The result of the last {@link countQueues}. */
  queues: readonly QueueFacts[] = [];
  #queueFailures = 0;
  readonly #growth = new UsageGrowth();
  readonly #lastSeen = new LastSeenServices();
  /** The last known members, so that they keep their names while none answers. */
  #members: readonly NodeMember[] = [];
  /** Callers that come while the members are asked share the response. */
  #running: Promise<Overview> | undefined;

  /** The transport forgets its broker with the connection, which is when an overview must name it. */
  #broker: BrokerFacts | undefined;

  constructor(private readonly dependencies: InspectionApiDependencies) {
    this.#broker = dependencies.transport.broker?.();
  }

  /** Works without a majority, when it is needed most. The last known users and roles count then. */
  readonly overview: ApiMethod = (request, { caller }, done) => {
    if (!isReadable(OverviewRequest, request, done)) return undefined;
    const { access } = this.dependencies.users;
    const isRoot = access !== undefined && access.refusalOfRoot(caller) === undefined;
    this.#running ??= this.#survey().finally(() => (this.#running = undefined));
    this.#running.then(
      ({ details, ...basics }) => done(outcomeOf(isRoot && details ? { ...basics, details } : basics)),
      (error: unknown) => done(outcomeOf(unreadable(error))),
    );
    return undefined;
  };

  /** Works without a majority, like the overview, and hides the same from users without the role root. */
  readonly events: ApiMethod = (request, { caller }, done) => {
    if (!isReadable(EventsRequest, request, done)) return undefined;
    const { users, wallClock } = this.dependencies;
    const isRoot = users.access !== undefined && users.access.refusalOfRoot(caller) === undefined;
    this.#askTimeline({ since: decodeEventsRequest(request) }, done, (statuses) => ({
      time: wallClock(),
      events: eventsIn(statuses, isRoot),
    }));
    return undefined;
  };

  readonly revisionTimes: ApiMethod = (request, _context, done) => {
    if (!isReadable(RevisionTimesRequest, request, done)) return undefined;
    const revisions = decodeRevisionTimesRequest(request);
    if (revisions.length > TIMED_REVISIONS_MAX)
      done(
        outcomeOf(
          definite("too-many-revisions", `quorate: ask for ${TIMED_REVISIONS_MAX} revisions at most`),
        ),
      );
    else this.#askTimeline({ revisions }, done, (statuses) => ({ times: timesIn(statuses) }));
    return undefined;
  };

  /** Needs the permission to read every key of the prefix. */
  readonly usage: ApiMethod = (bytes, context, done) => {
    if (!isReadable(UsageRequest, bytes, done)) return undefined;
    const request = decodeUsageRequest(bytes);
    const { prefix } = request;
    const range = { key: prefix.length === 0 ? ZERO : prefix, rangeEnd: afterPrefix(prefix) ?? ZERO };
    this.dependencies.login.of(context, "current", (loggedIn) => {
      if ("code" in loggedIn) return done(outcomeOf(loggedIn));
      const refusal = loggedIn.access.refusalOfRead(loggedIn.caller, range);
      if (refusal !== undefined) return done(outcomeOf(definite(refusal.code)));
      this.measure(request, context.timeoutMs, (result) => done(outcomeOf(result)));
    });
    return undefined;
  };

  /** Asks a member for the sizes, and adds their growth. It checks no permission. */
  measure(
    request: { readonly prefix: Uint8Array; readonly from: Uint8Array },
    timeoutMs: number,
    done: (result: Usage | RequestFailure) => void,
  ): void {
    const { maintenance, clock } = this.dependencies;
    const query = { kind: "usage", bytes: UsageRequest.encode(request).finish() } as const;
    maintenance.ask(query, { timeoutMs, requireLeader: false }, (outcome) => {
      if (outcome.kind === "failed") return done(outcome.failure);
      let grown: Usage;
      try {
        const usage = JSON.parse(textOf(outcome.bytes)) as Usage;
        grown = this.#growth.withGrowth(usage, clock.now());
        if (request.from.length === 0) this.#growth.note(usage, clock.now());
      } catch (error) {
        return done(unreadable(error));
      }
      done(grown);
    });
  }

  /** Asks a member for the jobs of the work queues. The last figures outlast a short failure, which would reset the timers of alerts. */
  async countQueues(): Promise<void> {
    const { maintenance, wallClock } = this.dependencies;
    const outcome = await new Promise<CallOutcome>((resolve) =>
      maintenance.ask({ kind: "queues" }, { timeoutMs: QUEUES_MS, requireLeader: false }, (answer) =>
        resolve(answer.kind === "ok" ? { ...answer, bytes: copyOf(answer.bytes) } : answer),
      ),
    );
    this.#queueFailures = outcome.kind === "ok" ? 0 : this.#queueFailures + 1;
    if (outcome.kind !== "ok" && this.#queueFailures <= QUEUE_FAILURES_MAX) return;
    const counted = outcome.kind === "ok" ? (JSON.parse(textOf(outcome.bytes)) as CountedQueue[]) : [];
    const revisions = counted.flatMap(({ readyRevision }) => readyRevision ?? []);
    const times = revisions.length === 0 ? [] : timesIn(await this.#timelines({ revisions }));
    this.queues = counted.map((queue) => withAge(queue, times, wallClock()));
  }

  #askTimeline(
    query: TimelineQuery,
    done: (outcome: CallOutcome) => void,
    report: (statuses: readonly StatusWithTimeline[]) => Timeline | RevisionTimes,
  ): void {
    void this.#timelines(query)
      // An empty timeline would say that nothing has happened.
      .then((statuses) => (statuses.length === 0 ? definite("timeout") : report(statuses)))
      .catch(unreadable)
      .then((result) => done(outcomeOf(result)));
  }

  async #timelines(query: TimelineQuery): Promise<StatusWithTimeline[]> {
    const { directory, queries } = this.dependencies;
    const ask = (member: MemberId): Promise<StatusWithTimeline | undefined> =>
      new Promise((resolve) => queries.timeline(member, query, ANSWER_MS, resolve));
    return (await Promise.all([...directory.all].map(ask))).filter((status) => status !== undefined);
  }

  async #survey(): Promise<Overview> {
    const { directory, wallClock, quotas, transport } = this.dependencies;
    const probed = new Promise<string | undefined>(this.dependencies.probeWatches);
    const known = new Set([...directory.all, ...this.#members.map(({ id }) => id)]);
    const statuses = await this.#ask([...known]);
    this.#members = newestOf(statuses)?.members ?? this.#members;
    const ofNew = await this.#ask(this.#members.map(({ id }) => id).filter((id) => !known.has(id)));
    const overview = overviewOf(this.#members, [...statuses, ...ofNew], wallClock());
    // Without any member no fan-out can work, and that is not its fault.
    const watchFault = statuses.length === 0 ? undefined : await probed;
    const members = this.#lastSeen.members(overview.members, overview.time);
    const notes = [...statuses, ...ofNew].flatMap((status) => status.notes);
    const services = this.#lastSeen.services(notes, members, overview.time);
    const activity = this.#lastSeen.activity(notes, overview.time);
    const queues = this.queues.length === 0 ? undefined : this.queues;
    const isWithoutBroker = transport.status !== "connected" || undefined;
    this.#broker = transport.broker?.() ?? this.#broker;
    const lostBroker = isWithoutBroker &&
      this.#broker && { ...this.#broker, name: shownBrokerName(this.#broker.name) };
    const details = { ...overview.details, quotas: quotas.fullest, queues, services, activity, lostBroker };
    const lineage = lineageFactsOf(this.dependencies.lineage());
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

  async #ask(members: readonly MemberId[]): Promise<StatusWithNotes[]> {
    const ask = (member: MemberId): Promise<StatusWithNotes | undefined> =>
      new Promise((resolve) => this.dependencies.queries.notes(member, ANSWER_MS, resolve));
    return (await Promise.all(members.map(ask))).filter((status) => status !== undefined);
  }
}

function outcomeOf(result: Overview | Usage | Timeline | RevisionTimes | RequestFailure): CallOutcome {
  if ("code" in result) return { kind: "failed", failure: result };
  return { kind: "ok", bytes: Report.encode({ json: JSON.stringify(result) }).finish() };
}

function unreadable(error: unknown): RequestFailure {
  return definite("internal", `cannot read a member's answer: ${messageOf(error)}`);
}
