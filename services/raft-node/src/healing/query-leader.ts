import { EMPTY_BYTES, hexId, pause, type Clock } from "@quorate/base";
import {
  findLeader,
  noLeaderText,
  type QueryResponses,
  type PeerLeaderNotice,
  type HostQuery,
  type AdmissionVerdict,
} from "@quorate/lifecycle";
import type { ClusterIdentity } from "@quorate/lineage";
import { tryDecode } from "@quorate/protocol";
import type { Logger } from "@quorate/telemetry";
import type { Transport } from "@quorate/transport";
import { decodeLeaderNotice, type Subjects } from "@quorate/wire";
import { requestOnBootstrapSubject } from "../messages/bootstrap-subject";
import { decodeHealMessage, type HealMessage, type HealRequest, type SurveyReport } from "./heal-messages";

/** What a process needs to send requests to the members of a cluster. */
export interface PeerAccess {
  /** A transport that is logged in with the permissions of a raft-node. */
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly clock: Clock;
  /** If set, leaders of other clusters are ignored. Default: any leader is asked. */
  readonly clusterIdentity?: ClusterIdentity | undefined;
}

/** How long to collect leader notices (the messages in which each member says who leads), in milliseconds. */
const COLLECT_NOTICES_MS = 300;
/**
 * How long to wait for the first leader notice. A member sends its notice at once. Gateways listen on the
 * same subject but don't answer, so the request may time out.
 */
const FIRST_NOTICE_TIMEOUT_MS = 300;
const RESPONSE_TIMEOUT_MS = 5000;
const RETRY_PAUSE_MS = 200;
const SAME_WARNING_INTERVAL_MS = 30_000;

/**
 * Repeats a healing request until the leader grants or refuses it, and logs the reasons for waiting. The
 * leader may change meanwhile.
 */
export async function awaitVerdict(
  request: HealRequest,
  dependencies: PeerAccess & { readonly logger: Logger },
  withinMs = Infinity,
): Promise<AdmissionVerdict> {
  const { clock, logger } = dependencies;
  const deadline = clock.now() + withinMs;
  let lastLogged = { why: "", at: -Infinity };
  for (;;) {
    const verdict = await queryLeader(request, dependencies);
    if (verdict.kind !== "wait" || clock.now() >= deadline) return verdict;
    if (verdict.why !== lastLogged.why || clock.now() - lastLogged.at >= SAME_WARNING_INTERVAL_MS) {
      lastLogged = { why: verdict.why, at: clock.now() };
      logger.warn(`healing waits: ${verdict.why}`);
    }
    await pause(RETRY_PAUSE_MS, clock);
  }
}

/** Finds the leader and sends it the request once. If no leader responds, the verdict is "wait". */
export async function queryLeader(request: HealRequest, peerAccess: PeerAccess): Promise<AdmissionVerdict> {
  const leader = findLeader(await collectNotices(peerAccess), peerAccess.clusterIdentity);
  if (leader.kind !== "leader") return { kind: "wait", why: noLeaderText(leader) };
  return queryKnownLeader(leader.notice, request, peerAccess);
}

export async function queryKnownLeader(
  leader: PeerLeaderNotice,
  request: HealRequest,
  peerAccess: PeerAccess,
): Promise<AdmissionVerdict> {
  const response = await sendHealMessage(leader.sender, request, RESPONSE_TIMEOUT_MS, peerAccess);
  if (response !== undefined && (response.kind === "granted" || "why" in response)) return response;
  return { kind: "wait", why: `the leader ${leader.name} does not answer. Its build may be too old to heal` };
}

/** Asks the other members whether this raft-node has ever started before. */
export async function queryRunHistory(
  { self, peerIds, clusterIdentity }: Extract<HostQuery, { about: "runHistory" }>,
  peerAccess: PeerAccess,
): Promise<QueryResponses["runHistory"]> {
  const responses = await Promise.all(
    peerIds.map((member) =>
      sendHealMessage(
        member,
        { kind: "survey", history: clusterIdentity, about: [] },
        RESPONSE_TIMEOUT_MS,
        peerAccess,
      ),
    ),
  );
  return runHistoryFromReports(
    self,
    responses.filter((response) => response?.kind === "report"),
  );
}

/**
 * Concludes from the members' survey reports whether this raft-node has ever started before. A single report
 * that says so is enough, because a lagging member may not know of that start yet.
 */
export function runHistoryFromReports(
  ownMemberId: bigint,
  reports: readonly Pick<SurveyReport, "hasRun" | "founders">[],
): QueryResponses["runHistory"] {
  const hasRunAnswers = reports.map(({ hasRun }) => hasRun[hexId(ownMemberId)]);
  if (hasRunAnswers.includes(true)) return "has-run";
  if (reports.some(({ founders: initialMembers }) => initialMembers?.includes(ownMemberId)))
    return "has-founded";
  return hasRunAnswers.includes(false) ? "never-ran" : "unknown";
}

/**
 * Sends a healing message to one member.
 *
 * @returns Its response, or `undefined` if none comes in time.
 */
export function sendHealMessage(
  member: bigint,
  message: HealMessage,
  timeoutMs: number,
  peerAccess: Omit<PeerAccess, "clock">,
): Promise<HealMessage | undefined> {
  return requestOnBootstrapSubject(peerAccess, member, message, decodeHealMessage, timeoutMs);
}

/**
 * Returns the leader notices (the messages in which a member says who leads) of all members on the connected
 * brokers. It doesn't stop at the first notice, because the quickest member may have lost contact with its
 * leader.
 */
export async function collectNotices({
  transport,
  subjects,
  clock,
}: PeerAccess): Promise<PeerLeaderNotice[]> {
  const notices = new Map<string, PeerLeaderNotice>();
  const onNotice = ({ payload }: { readonly payload: Uint8Array }): void => {
    const notice = payload.length === 0 ? undefined : tryDecode(decodeLeaderNotice, payload);
    if (notice === undefined) return;
    const { sender, term, leader, lineage, member, vacated, rival, sideReport, isUnused } = notice;
    // The key includes the cluster's identity, because two clusters can have a member with the same id.
    const key = [sender, lineage?.clusterId, lineage?.mark].join();
    const { name = hexId(sender), peerUrls } = member ?? {};
    notices.set(key, { sender, term, leader, lineage, name, peerUrls, vacated, rival, sideReport, isUnused });
  };
  // Where no member runs, as before a bootstrap, the broker reports "no responders" at once.
  await new Promise<void>((resolve) => {
    transport.request(subjects.leader, EMPTY_BYTES, { timeoutMs: FIRST_NOTICE_TIMEOUT_MS }, (result) => {
      if (result.kind === "answer") onNotice(result);
      resolve();
    });
  });
  if (notices.size === 0) return [];
  // Ask for the notices on a private inbox. A leader notice can make a member quarantine its data, so the
  // notice must come from a trusted sender. Only members may publish to a member's inbox, whereas all
  // services may publish on the common leader subject.
  const inbox = transport.openInbox(onNotice);
  transport.publish(subjects.leader, EMPTY_BYTES, { reply: inbox.subject });
  await pause(COLLECT_NOTICES_MS, clock);
  inbox.unsubscribe();
  return [...notices.values()];
}
