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
   * Only a backup agent sets this. The members then know the age of its last backup even after it has exited.
   */
  readonly backups?: () => BackupRecency;
}

/** How often the members are asked for their leader notices, because a notice may be lost. */
const DISCOVERY_INTERVAL_MS = 60_000;
/** A member that has sent no notice for this long is down or removed. */
const FORGET_AFTER_MS = 3 * DISCOVERY_INTERVAL_MS;

/**
 * Sends heartbeats of a separate service to all members, and on disposal a notice of its graceful shutdown.
 * The members remember them, so every gateway can report a service that has died, even if a member on the
 * same machine has died with it.
 */
export function reportPresence(
  service: Pick<StatusReports["presence"], "kind" | "name" | "clientUrls">,
  { transport, subjects, clock, backups }: PresenceDependencies,
): Disposable {
  const sender = randomBytes(8).toString("hex");
  const startedAt = clock.now();
  const lastSeenAt = new Map<LeaderNotice["sender"], number>();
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
      // A fan-out sends on the feed subject, because the brokers' permissions don't let it use the status
      // subject.
      const isFanout = service.kind === "fan-out";
      const payload = isFanout
        ? encodeFeedRequest({ events: false, ownSubject: "", presence: { sender, json } })
        : encodeNodeQuery({ kind: "leave-note", note: { sender, kind: "presence", json } });
      for (const member of members)
        transport.publish(subjects.node(member, isFanout ? "feed" : "status"), payload);
    });

  const heartbeat = (): void => {
    if (transport.status !== "connected") return;
    sendPresence(lastSeenAt.keys());
    for (const [member, seenAt] of lastSeenAt)
      if (clock.now() - seenAt > FORGET_AFTER_MS) lastSeenAt.delete(member);
    if (lastSeenAt.size > 0 && clock.now() - lastDiscoveryAt < DISCOVERY_INTERVAL_MS) return;
    lastDiscoveryAt = clock.now();
    transport.publish(subjects.leader, EMPTY_BYTES);
  };

  const notices = transport.subscribe(subjects.leader, ({ payload }) => {
    const member = payload.length === 0 ? undefined : tryDecode(decodeLeaderNotice, payload)?.sender;
    if (member === undefined) return;
    if (!lastSeenAt.has(member)) sendPresence([member]);
    lastSeenAt.set(member, clock.now());
  });
  const timer = setAlignedInterval(clock, PRESENCE_INTERVAL_MS, heartbeat);
  heartbeat();
  return {
    [Symbol.dispose]: () => {
      timer.cancel();
      notices.unsubscribe();
      sendPresence(lastSeenAt.keys(), true);
    },
  };
}
