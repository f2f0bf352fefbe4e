import { hostname } from "node:os";
import { hexId, decodeUtf8, utf8 } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import { requestOnce, type Subscription, type Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";

/** How long to wait for a response from another process with the same member id, in milliseconds. */
const RESPONSE_TIMEOUT_MS = 1000;

/**
 * Thrown when another process runs with this member's id. Two such processes could vote twice in one term.
 */
export class MemberAlreadyRunningError extends Error {
  override readonly name = "MemberAlreadyRunningError";
  readonly code = "member-claimed";

  constructor(memberId: MemberId, otherProcess: string) {
    super(
      `Member ${hexId(memberId)} is already running (${otherProcess}). Stop that process first; ` +
        "two processes with one member id could acknowledge writes that are later lost.",
    );
  }
}

/**
 * Ensures that only one process uses a member id. It sends a request on the id's NATS subject to detect
 * another process, and then answers such requests itself. The data directory's lock protects only one host,
 * while this lock covers all processes on connected brokers.
 *
 * @throws {MemberAlreadyRunningError} another process answered.
 */
export async function lockMemberId(
  memberId: MemberId,
  dependencies: { readonly transport: Transport; readonly subjects: Subjects },
): Promise<Subscription> {
  const { transport, subjects } = dependencies;
  const subject = subjects.claim(memberId);
  const otherProcessResponse = await requestOnce(transport, subject, new Uint8Array(0), RESPONSE_TIMEOUT_MS);
  if (otherProcessResponse !== undefined)
    throw new MemberAlreadyRunningError(memberId, decodeUtf8(otherProcessResponse));
  return transport.subscribe(subject, ({ reply }) => {
    if (reply !== undefined) transport.publish(reply, utf8(`process ${process.pid} on ${hostname()}`));
  });
}
