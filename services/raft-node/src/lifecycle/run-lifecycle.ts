import type { Clock } from "@quorate/base";
import {
  decide,
  describeRefusal,
  describeWait,
  startWarningText,
  remedyText,
  type QueryResponses,
  type RandomIds,
  type StartInput,
  type Flags,
  type DiskState,
  type MemberRecord,
  type BrokerNetwork,
  type QuarantinedPart,
  type HostQuery,
  type RefusalDescription,
  type RefusalReason,
  type Run,
  type Step,
  type TakeoverOutcome,
  type UnfinishedWork,
  type Wait,
  type WaitDescription,
} from "@quorate/lifecycle";
import type { Logger } from "@quorate/telemetry";

/**
 * The disk and network operations of a starting member. `NodeHost` is the real implementation. The simulation
 * tests have their own.
 */
export interface LifecycleHost {
  flags(): Flags;
  /** Reads the state of the data directory, and changes nothing. */
  readDirectory(): DiskState;
  /**
   * Returns new random values, such as ids. The function `decide`, which chooses each startup step, is pure
   * and can't generate them itself.
   */
  generateRandomValues(): RandomIds;
  /**
   * Performs a query that the startup logic (`decide`) needs. Returns an object that holds the response under
   * the query's name.
   */
  query(question: HostQuery): Promise<Partial<QueryResponses>>;
  /** Completes pending work on the data directory, such as a recovery or a quarantine. */
  finish(work: UnfinishedWork): Promise<void>;
  connect(network: BrokerNetwork): Promise<void>;
  /** Writes the member record. The record is on disk when the promise resolves. */
  write(record: MemberRecord): Promise<void>;
  /**
   * Moves a part of the member's data into a quarantine directory.
   *
   * @returns The new path of the data.
   */
  quarantine(part: QuarantinedPart): Promise<string | undefined>;
  /** Takes over the data directory of an etcd member. */
  takeOver(step: Extract<Step, { kind: "take-over" }>): Promise<TakeoverOutcome>;
  /** Waits before the next step. It may return early if another initial member appears. */
  pause(wait: Wait): Promise<void>;
  /**
   * The brokers of the last `connect` call. `undefined` before the first call, and after a step that had to
   * stop the broker.
   */
  readonly network: BrokerNetwork | undefined;
}

/** A member can't start, and only a person can help. The text is for the operator. */
export class StartRefusedError extends Error {
  override readonly name = "StartRefusedError";
  readonly code: RefusalDescription["code"];

  /** @param path The raft-node's directory. */
  constructor(
    readonly reason: RefusalReason,
    flags: Flags,
    path: string,
  ) {
    const { code, text } = describeRefusal(reason, flags, path);
    super(text);
    this.code = code;
  }
}

/**
 * For this long after its start, a member logs no advice, and doesn't log the waits that are normal during
 * startup.
 */
const QUIET_PERIOD_MS = 10_000;
const SAME_LOG_LINE_INTERVAL_MS = 30_000;
/** The minimum time between two log lines with different texts. */
const LOG_INTERVAL_MS_MIN = 1000;

/**
 * Carries out the steps that `decide` returns, until the member may run. The disk is read again before each
 * step, so a start that was killed resumes where it stopped. Rereading also detects a volume that is mounted
 * late, or a recovery that `quorate recover` has requested.
 *
 * @throws {StartRefusedError}
 */
export async function runLifecycle(
  host: LifecycleHost,
  { clock, logger }: { readonly clock: Pick<Clock, "now">; readonly logger: Pick<Logger, "warn"> },
): Promise<Run> {
  const startedAt = clock.now();
  let connectedAt = startedAt;
  let queryResponses: StartInput["responses"] = {};
  const seenMemberNames = new Set<string>();
  let etcdTakeoverOutcome: StartInput["takeover"];
  let randomValues = host.generateRandomValues();
  let lastLogged = { line: "", at: -Infinity };
  const logWait = ({ text, remedy, isExpected }: WaitDescription, elapsedMs: number): void => {
    const isPastQuietPeriod = elapsedMs >= QUIET_PERIOD_MS;
    if (isExpected === true && !isPastQuietPeriod) return;
    // Hold back advice at first. Advice such as `quorate recover` is wrong while the other members are merely
    // electing a leader.
    const advice = remedy && isPastQuietPeriod ? { remedy: remedyText(remedy) } : undefined;
    const line = `${text} ${advice?.remedy}`;
    if (
      elapsedMs - lastLogged.at <
      (line === lastLogged.line ? SAME_LOG_LINE_INTERVAL_MS : LOG_INTERVAL_MS_MIN)
    )
      return;
    lastLogged = { line, at: elapsedMs };
    logger.warn(text, advice);
  };
  for (;;) {
    const elapsedMs = clock.now() - startedAt;
    const flags = host.flags();
    const directoryState = host.readDirectory();
    const step = decide({
      flags,
      directory: directoryState,
      network: host.network,
      responses: queryResponses,
      seenMembers: [...seenMemberNames],
      takeover: etcdTakeoverOutcome,
      elapsedMs,
      connectedMs: clock.now() - connectedAt,
      randomIds: randomValues,
    });
    switch (step.kind) {
      case "ask":
        queryResponses = { ...queryResponses, ...(await host.query(step.query)) };
        for (const { name } of queryResponses.notices ?? []) seenMemberNames.add(name);
        break;
      case "write":
        await host.write(step.record);
        randomValues = host.generateRandomValues();
        if (step.warning !== undefined) logger.warn(startWarningText(step.warning));
        break;
      case "connect":
        await host.connect(step.network);
        connectedAt = clock.now();
        // Keep the brokers' server info. It doesn't depend on this connection, and fetching it is slow if a
        // peer's machine is off.
        queryResponses =
          queryResponses.serverInfos === undefined ? {} : { serverInfos: queryResponses.serverInfos };
        break;
      case "finish":
        await host.finish(step.work);
        queryResponses = {};
        break;
      case "quarantine":
        logger.warn(startWarningText(step.warning), { path: await host.quarantine(step.part) });
        queryResponses = {};
        break;
      case "take-over":
        etcdTakeoverOutcome = await host.takeOver(step);
        queryResponses = {};
        break;
      case "wait":
        if (step.reason !== undefined) logWait(describeWait(step.reason), elapsedMs);
        await host.pause(step);
        // Keep the summary of this member's own data. Computing it needs a copy of the data, and the data
        // don't change during a wait.
        queryResponses = queryResponses.ownData === undefined ? {} : { ownData: queryResponses.ownData };
        break;
      case "refuse":
        if (step.record !== undefined) await host.write(step.record);
        throw new StartRefusedError(step.reason, flags, directoryState.path);
      case "run":
        for (const warning of step.warnings) logger.warn(startWarningText(warning));
        return step;
    }
  }
}
