import { etcdserverpb, type PublicSubjects } from "@quorate/protocol";
import type { Headers } from "@quorate/transport";
import type { QuorateErrorCode } from "../errors";
import type { HealthCheck } from "../policy/broker-choice";
import { ANONYMOUS_SESSION, requestHeaders, REQUIRE_LEADER_HEADER, type RequestLogin } from "./login-session";
import { sendAttempt } from "./transport-failure";

export interface HealthCheckOptions {
  readonly subjects: PublicSubjects;
  /** The header with the name of the client. */
  readonly named?: Headers | undefined;
}

const EMPTY_KEEP_ALIVE_REQUEST = etcdserverpb.LeaseKeepAliveRequest.encode({}).finish();
/**
 * Auth failures count as a healthy result, because a gateway confirms with a quorum before it rejects a user.
 */
const AUTH_FAILURE_CODES: readonly QuorateErrorCode[] = [
  "UNAUTHENTICATED",
  "INVALID_ARGUMENT",
  "PERMISSION_DENIED",
];

/**
 * Returns a check that renews a lease which doesn't exist. Only a leader with a quorum answers that, and no
 * rate limit applies.
 */
export function createHealthCheck(
  { subjects, named }: HealthCheckOptions,
  login: RequestLogin | undefined,
): HealthCheck {
  const subject = subjects.api("lease", "keepalive");
  return ({ checks, isPrivate }, { timeoutMs, waitsForLeader }, done) => {
    const session = (isPrivate() ? login?.session : undefined) ?? ANONYMOUS_SESSION;
    const headers = { ...requestHeaders(session, named), ...(!waitsForLeader && REQUIRE_LEADER_HEADER) };
    sendAttempt(checks, { subject, payload: EMPTY_KEEP_ALIVE_REQUEST, timeoutMs, headers }, (result) =>
      done(result.kind === "ok" || AUTH_FAILURE_CODES.includes(result.code)),
    );
  };
}
