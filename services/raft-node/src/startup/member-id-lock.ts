import { hostname } from "node:os";
import { hexId, decodeUtf8, utf8 } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import { requestOnce, type Subscription, type Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";

/** How long another process may take to answer, in milliseconds. */
const RESPONSE_TIMEOUT_MS = 1000;

/** Another process runs under this member id. Together they would vote twice. */
export class MemberAlreadyRunningError extends Error {
  override readonly name = "MemberAlreadyRunningError";
  readonly code = "member-claimed";

  constructor(memberId: MemberId, holder: string) {
    super(
      `Member ${hexId(memberId)} is already running (${holder}). Stop that process first; ` +
        "two processes with one member id could acknowledge writes that are later lost.",
    );
  }
}

/**
 * Locks a member id, so that only one process uses it. It asks whether another process answers for the id,
 * and answers for it from then on. The lock of the data directory protects only one host. This lock protects
 * the whole cluster, as far as the brokers are connected.
 *
 * @throws {MemberAlreadyRunningError} another process answered.
 */
export async function lockMemberId(
  memberId: MemberId,
  dependencies: { readonly transport: Transport; readonly subjects: Subjects },
): Promise<Subscription> {
  const { transport, subjects } = dependencies;
  const subject = subjects.claim(memberId);
  const holder = await requestOnce(transport, subject, new Uint8Array(0), RESPONSE_TIMEOUT_MS);
  if (holder !== undefined) throw new MemberAlreadyRunningError(memberId, decodeUtf8(holder));
  return transport.subscribe(subject, ({ reply }) => {
    if (reply !== undefined) transport.publish(reply, utf8(`process ${process.pid} on ${hostname()}`));
  });
}
