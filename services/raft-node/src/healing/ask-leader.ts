import { EMPTY_BYTES, hexId, pause, type Clock } from "@quorate/base";
import type { Logger } from "@quorate/service";
import type { Transport } from "@quorate/transport";
import { decodeLeaderNotice, tryDecode, type LeaderNotice, type Subjects } from "@quorate/wire";
import {
  decodeHealMessage,
  encodeHealMessage,
  type HealMessage,
  type HealRequest,
  type Verdict,
} from "./heal-messages";

export interface PeerAccess {
  /** Logged in with the permissions of a raft-node. */
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly clock: Clock;
}

/** How long members may take to say who leads, in milliseconds. */
const NOTICES_MS = 300;
const ANSWER_MS = 5000;
const RETRY_MS = 200;
const REPEAT_TEXT_MS = 30_000;

/** Repeats a request until it is granted or refused, and logs why it waits. Changes of the leader do no harm. */
export async function awaitVerdict(
  request: HealRequest,
  dependencies: PeerAccess & { readonly logger: Logger },
  withinMs = Infinity,
): Promise<Verdict> {
  const { clock, logger } = dependencies;
  const deadline = clock.now() + withinMs;
  let logged = { why: "", at: -Infinity };
  for (;;) {
    const verdict = await askLeader(request, dependencies);
    if (verdict.kind !== "wait" || clock.now() >= deadline) return verdict;
    if (verdict.why !== logged.why || clock.now() - logged.at >= REPEAT_TEXT_MS) {
      logged = { why: verdict.why, at: clock.now() };
      logger.warn(`healing waits: ${verdict.why}`);
    }
    await pause(RETRY_MS, clock);
  }
}

/** Asks once. Without an answer of a leader the verdict is "wait". */
export async function askLeader(request: HealRequest, access: PeerAccess): Promise<Verdict> {
  const notices = await collectNotices(access);
  const leading = leadingIn(notices);
  if (leading === undefined) return { kind: "wait", why: withoutLeader(notices) };
  const answer = await askMember(leading.sender, request, ANSWER_MS, access);
  if (answer !== undefined && (answer.kind === "granted" || "why" in answer)) return answer;
  return {
    kind: "wait",
    why: `the leader ${nameOf(leading)} does not answer. Its build may be too old to heal`,
  };
}

/** @returns `undefined` if no answer comes in time. */
export function askMember(
  member: bigint,
  message: HealMessage,
  timeoutMs: number,
  { transport, subjects }: Omit<PeerAccess, "clock">,
): Promise<HealMessage | undefined> {
  return new Promise((resolve) => {
    transport.request(subjects.founding(member), encodeHealMessage(message), { timeoutMs }, (result) =>
      resolve(result.kind === "answer" ? decodeHealMessage(result.payload) : undefined),
    );
  });
}

export async function findLeader(access: PeerAccess): Promise<LeaderNotice | undefined> {
  return leadingIn(await collectNotices(access));
}

function leadingIn(notices: readonly LeaderNotice[]): LeaderNotice | undefined {
  return notices.filter(({ sender, leader }) => sender === leader).sort((a, b) => b.term - a.term)[0];
}

/** The quickest member may be one that has lost its leader, so all are heard. */
async function collectNotices({ transport, subjects, clock }: PeerAccess): Promise<LeaderNotice[]> {
  const notices = new Map<bigint, LeaderNotice>();
  const subscription = transport.subscribe(subjects.leader, ({ payload }) => {
    const notice = payload.length === 0 ? undefined : tryDecode(decodeLeaderNotice, payload);
    if (notice !== undefined) notices.set(notice.sender, notice);
  });
  transport.publish(subjects.leader, EMPTY_BYTES);
  await pause(NOTICES_MS, clock);
  subscription.unsubscribe();
  return [...notices.values()];
}

function withoutLeader(notices: readonly LeaderNotice[]): string {
  const running =
    notices.length === 0
      ? "No member with data answers"
      : `Only ${notices.map(nameOf).sort().join(", ")} can be heard`;
  return (
    `the cluster has no leader. ${running}. Healing needs a majority of the voters without this member, which a cluster of one or ` +
    "two never has. Start the other members. If a majority is lost for good, run `quorate recover`"
  );
}

function nameOf({ member, sender }: LeaderNotice): string {
  return member?.name ?? hexId(sender);
}
