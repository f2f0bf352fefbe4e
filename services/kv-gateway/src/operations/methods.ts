import { rpcSchemaOf, type Permission, OPERATIONS, operationNames } from "@quorate/protocol";
import type { RequestAudit } from "../middleware/audit/request-audit";
import { guardedMethod, guardedStream } from "../middleware/auth/guards";
import type { Authenticator } from "../middleware/auth/authenticator";
import { withFirstChecks, streamWithFirstChecks } from "../middleware/limits/first-checks";
import { withinMemory } from "../middleware/limits/open-streams";
import type { CallMeters } from "../middleware/metrics/call-meters";
import { countedMethod, countedStream } from "../middleware/metrics/message-meter";
import { withLearnerHealthCheck } from "../api/kv/learner-probe";
import type { ApiMethod } from "../call/api-method";
import type { StreamMethod } from "../call/stream-method";
import type { Gateway } from "../gateway";
import { HANDLERS } from "./handlers";

/** The methods of the API, keyed by their gRPC names, such as `etcdserverpb.KV/Range`. */
export interface ApiMethods {
  readonly unary: Readonly<Record<string, ApiMethod>>;
  readonly streams: Readonly<Record<string, StreamMethod>>;
}

/**
 * Returns the methods that are served over gRPC, and over HTTP/JSON if they have a path.
 *
 * @param audit Writes the requests to the audit log, if there is one.
 */
export function apiMethods(
  gateway: Gateway,
  authenticator: Authenticator,
  meters: Pick<CallMeters, "createMessageMeter">,
  audit?: RequestAudit,
): ApiMethods {
  const unary: Record<string, ApiMethod> = {};
  const streams: Record<string, StreamMethod> = {};
  for (const name of operationNames()) {
    const { permission } = OPERATIONS[name];
    const { call, stream } = HANDLERS[name];
    const meter = meters.createMessageMeter(name);
    const { request: requestType } = rpcSchemaOf(name);
    if (call !== undefined) {
      const rateLimitedMethod = gateway.rates.method(name, call(gateway));
      const permissionCheckedMethod = checkedMethod(
        name,
        permission,
        rateLimitedMethod,
        authenticator,
        audit,
      );
      const method =
        name === "etcdserverpb.KV/Range"
          ? withLearnerHealthCheck(permissionCheckedMethod, gateway)
          : permissionCheckedMethod;
      unary[name] = countedMethod(
        gateway.traces.method(name, withFirstChecks(method, requestType, gateway)),
        meter,
      );
    }
    if (stream !== undefined) {
      const pacedMethod = gateway.streamPacer.stream(name, stream(gateway));
      const rateLimitedMethod = gateway.rates.stream(
        name,
        withinMemory(name, pacedMethod, gateway.clientMemory),
      );
      const permissionCheckedMethod = guardedStream(permission, rateLimitedMethod, authenticator);
      const auditedMethod = audit?.stream(name, permissionCheckedMethod) ?? permissionCheckedMethod;
      streams[name] = countedStream(
        gateway.traces.stream(name, streamWithFirstChecks(auditedMethod, requestType, gateway)),
        meter,
      );
    }
  }
  return { unary, streams };
}

/**
 * Wraps a method with the permission check, and wraps that with the audit log, so that refused calls are
 * audited too.
 */
export function checkedMethod(
  name: string,
  permission: Permission,
  method: ApiMethod,
  authenticator: Authenticator,
  audit: RequestAudit | undefined,
): ApiMethod {
  const permissionCheckedMethod = guardedMethod(permission, method, authenticator);
  return audit?.method(name, permissionCheckedMethod) ?? permissionCheckedMethod;
}
