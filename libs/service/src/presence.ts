import { randomBytes } from "node:crypto";
import { EMPTY_BYTES, setAlignedInterval, type Clock } from "@quorate/base";
import { credentialExpiries } from "@quorate/credentials";
import { PRESENCE_INTERVAL_MS, type BackupRecency, type StatusReports } from "@quorate/inspection";
import { tryDecode } from "@quorate/protocol";
import { guardTelemetry } from "@quorate/telemetry";
import type { Transport } from "@quorate/transport";
import {
  decodeLeaderNotice,
  encodeFeedRequest,
  encodeNodeQuery,
  type LeaderNotice,
  type Subjects,
} from "@quorate/wire";
import { describeProcess } from "./describe-process";

export interface PresenceDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly clock: Clock;
  /**
   * Returns how recent the last backups are. Only a backup agent sets this. The result goes to the members,
   * so that they know the age of the last backup even after the agent has exited.
   */
  readonly backups?: () => BackupRecency;
}

/** How often the members are asked for their leader notices, because a notice may be lost. */
const DISCOVERY_INTERVAL_MS = 60_000;
/** A member that has sent no notice for this long is down or removed. */
const FORGET_MEMBER_AFTER_MS = 3 * DISCOVERY_INTERVAL_MS;

/**
 * Sends periodic heartbeats to all members, for a service that runs in its own process. Disposing the result
 * announces a graceful shutdown. All members remember the heartbeats. So every gateway can report that a
 * service has died, even if a member on the same machine has died with it.
 */
export function reportPresence(
  service: Pick<StatusReports["presence"], "kind" | "name" | "clientUrls">,
  { transport, subjects, clock, backups }: PresenceDependencies,
): Disposable {
  const senderId = randomBytes(8).toString("hex");
  const startedAt = clock.now();
  const lastNoticeTimeByMember = new Map<LeaderNotice["sender"], number>();
  let lastDiscoveryAt = -Infinity;

  const sendPresence = (members: Iterable<LeaderNotice["sender"]>, hasStopped = false): void =>
    guardTelemetry("metrics", () => {
      if (transport.status === "closed") return;
      const json = JSON.stringify({
        ...service,
        process: describeProcess(transport),
        credentials: credentialExpiries(),
        uptimeMs: Math.round(clock.now() - startedAt),
        hasStopped,
        backups: backups?.(),
      } satisfies StatusReports["presence"]);
      // A fan-out sends its heartbeat on a member's `feed` subject, which it otherwise uses to request
      // applied batches. The brokers' permissions don't let it use the `status` subject.
      const isFanout = service.kind === "fan-out";
      const payload = isFanout
        ? encodeFeedRequest({ events: false, ownSubject: "", presence: { sender: senderId, json } })
        : encodeNodeQuery({ kind: "leave-note", note: { sender: senderId, kind: "presence", json } });
      for (const member of members)
        transport.publish(subjects.node(member, isFanout ? "feed" : "status"), payload);
    });

  const heartbeat = (): void => {
    if (transport.status !== "connected") return;
    sendPresence(lastNoticeTimeByMember.keys());
    for (const [member, seenAt] of lastNoticeTimeByMember)
      if (clock.now() - seenAt > FORGET_MEMBER_AFTER_MS) lastNoticeTimeByMember.delete(member);
    if (lastNoticeTimeByMember.size > 0 && clock.now() - lastDiscoveryAt < DISCOVERY_INTERVAL_MS) return;
    lastDiscoveryAt = clock.now();
    transport.publish(subjects.leader, EMPTY_BYTES);
  };

  const noticeSubscription = transport.subscribe(subjects.leader, ({ payload }) => {
    const member = payload.length === 0 ? undefined : tryDecode(decodeLeaderNotice, payload)?.sender;
    if (member === undefined) return;
    if (!lastNoticeTimeByMember.has(member)) sendPresence([member]);
    lastNoticeTimeByMember.set(member, clock.now());
  });
  const timer = setAlignedInterval(clock, PRESENCE_INTERVAL_MS, heartbeat);
  heartbeat();
  return {
    [Symbol.dispose]: () => {
      timer.cancel();
      noticeSubscription.unsubscribe();
      sendPresence(lastNoticeTimeByMember.keys(), true);
    },
  };
}
