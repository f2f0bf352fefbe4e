import { randomBytes } from "node:crypto";
import { EMPTY_BYTES, everyBeat, type Clock } from "@quorate/base";
import { credentialExpiries } from "@quorate/credentials";
import { PRESENCE_MS, type BackupRecency, type NoteContents } from "@quorate/inspection";
import { tryDecode } from "@quorate/protocol";
import { contained } from "@quorate/telemetry";
import type { Transport } from "@quorate/transport";
import {
  decodeLeaderNotice,
  encodeFeedRequest,
  encodeNodeQuestion,
  type LeaderNotice,
  type Subjects,
} from "@quorate/wire";
import { processFacts } from "./process-facts";

export interface PresenceDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly clock: Clock;
  /** Only for a backup agent. The members then know the age of its last backup after it has ended. */
  readonly backups?: () => BackupRecency;
}

/** The members are asked to name themselves this often, because a notice may be lost. */
const ASK_MS = 60_000;
/** A member that has sent no notice for this long is down or removed. */
const FORGET_MS = 3 * ASK_MS;

/**
 * Tells all members that a separate service runs, and on disposal that it has stopped on purpose. The members remember that, so every
 * gateway can report a service that has died, also if a member on the same machine has died with it.
 */
export function reportPresence(
  service: Pick<NoteContents["presence"], "kind" | "name" | "clientUrls">,
  { transport, subjects, clock, backups }: PresenceDependencies,
): Disposable {
  const sender = randomBytes(8).toString("hex");
  const startedAt = clock.now();
  const heardAt = new Map<LeaderNotice["sender"], number>();
  let askedAt = -Infinity;

  const tell = (members: Iterable<LeaderNotice["sender"]>, hasStopped = false): void =>
    contained("metrics", () => {
      if (transport.status === "closed") return;
      const json = JSON.stringify({
        ...service,
        process: processFacts(transport),
        credentials: credentialExpiries(),
        uptimeMs: Math.round(clock.now() - startedAt),
        hasStopped,
        backups: backups?.(),
      } satisfies NoteContents["presence"]);
      // The brokers' permissions don't let a fan-out use the subject for the status.
      const isFanout = service.kind === "fan-out";
      const payload = isFanout
        ? encodeFeedRequest({ events: false, ownSubject: "", presence: { sender, json } })
        : encodeNodeQuestion({ kind: "leave-note", note: { sender, kind: "presence", json } });
      for (const member of members)
        transport.publish(subjects.node(member, isFanout ? "feed" : "status"), payload);
    });

  const beat = (): void => {
    if (transport.status !== "connected") return;
    tell(heardAt.keys());
    for (const [member, at] of heardAt) if (clock.now() - at > FORGET_MS) heardAt.delete(member);
    if (heardAt.size > 0 && clock.now() - askedAt < ASK_MS) return;
    askedAt = clock.now();
    transport.publish(subjects.leader, EMPTY_BYTES);
  };

  const notices = transport.subscribe(subjects.leader, ({ payload }) => {
    const member = payload.length === 0 ? undefined : tryDecode(decodeLeaderNotice, payload)?.sender;
    if (member === undefined) return;
    if (!heardAt.has(member)) tell([member]);
    heardAt.set(member, clock.now());
  });
  const timer = everyBeat(clock, PRESENCE_MS, beat);
  beat();
  return {
    [Symbol.dispose]: () => {
      timer.cancel();
      notices.unsubscribe();
      tell(heardAt.keys(), true);
    },
  };
}
