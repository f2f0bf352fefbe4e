import { etcdserverpb, type PublicSubjects } from "@quorate/protocol";
import type { Headers } from "@quorate/transport";
import type { QuorateErrorCode } from "../errors";
import type { HealthCheck } from "../policy/broker-choice";
import { ANONYMOUS_SESSION, requestHeaders, REQUIRE_LEADER_HEADER, type RequestLogin } from "./login-session";
import { sendAttempt } from "./transport-failure";

export interface HealthCheckOptions {
  readonly subjects: PublicSubjects;
  /** The header that tells the cluster the client's name. */
  readonly named?: Headers | undefined;
}

const EMPTY_KEEP_ALIVE_REQUEST = etcdserverpb.LeaseKeepAliveRequest.encode({}).finish();
/**
 * The error codes with which a gateway rejects a user. They count as a healthy result, because a gateway
 * checks with a quorum before it rejects a user.
 */
const AUTH_FAILURE_CODES: readonly QuorateErrorCode[] = [
  "UNAUTHENTICATED",
  "INVALID_ARGUMENT",
  "PERMISSION_DENIED",
];

/**
 * Returns a health check that renews a lease that doesn't exist. That request is a good probe, because only a
 * leader with a quorum answers it, and no rate limit applies to it.
 */
export function createHealthCheck(
  { subjects, named: nameHeader }: HealthCheckOptions,
  login: RequestLogin | undefined,
): HealthCheck {
  const subject = subjects.api("lease", "keepalive");
  return ({ checks: checkTransport, isPrivate }, { timeoutMs, waitsForLeader }, onResult) => {
    const session = (isPrivate() ? login?.session : undefined) ?? ANONYMOUS_SESSION;
    const headers = { ...requestHeaders(session, nameHeader), ...(!waitsForLeader && REQUIRE_LEADER_HEADER) };
    sendAttempt(
      checkTransport,
      { subject, payload: EMPTY_KEEP_ALIVE_REQUEST, timeoutMs, headers },
      (result) => onResult(result.kind === "ok" || AUTH_FAILURE_CODES.includes(result.code)),
    );
  };
}
