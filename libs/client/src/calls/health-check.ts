import { etcdserverpb, type PublicSubjects } from "@quorate/protocol";
import type { Headers } from "@quorate/transport";
import type { QuorateErrorCode } from "../errors";
import type { HealthCheck } from "../policy/broker-choice";
import { ANONYMOUS, headersOf, NEEDS_LEADER, type RequestLogin } from "./login-session";
import { attempt } from "./transport-failure";

export interface HealthCheckOptions {
  readonly subjects: PublicSubjects;
  /** The header with the name of the client. */
  readonly named?: Headers | undefined;
}

const NO_LEASE = etcdserverpb.LeaseKeepAliveRequest.encode({}).finish();
/** These count as success, because a gateway asks the quorum before it refuses a user. */
const REFUSALS_OF_USER: readonly QuorateErrorCode[] = [
  "UNAUTHENTICATED",
  "INVALID_ARGUMENT",
  "PERMISSION_DENIED",
];

/** Returns a check that renews a lease which doesn't exist. Only a leader with a quorum answers that, and no rate limit applies. */
export function healthCheckOf(
  { subjects, named }: HealthCheckOptions,
  login: RequestLogin | undefined,
): HealthCheck {
  const subject = subjects.api("lease", "keepalive");
  return ({ checks, isPrivate }, { timeoutMs, waitsForLeader }, done) => {
    const session = (isPrivate() ? login?.session : undefined) ?? ANONYMOUS;
    const headers = { ...headersOf(session, named), ...(!waitsForLeader && NEEDS_LEADER) };
    attempt(checks, { subject, payload: NO_LEASE, timeoutMs, headers }, (result) =>
      done(result.kind === "ok" || REFUSALS_OF_USER.includes(result.code)),
    );
  };
}
