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
 * Returns the methods that are served over gRPC. Those that have an HTTP path are also served over HTTP/JSON.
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
    const { call: getUnaryMethod, stream: getStreamMethod } = HANDLERS[name];
    const meter = meters.createMessageMeter(name);
    const { request: requestType } = rpcSchemaOf(name);
    if (getUnaryMethod !== undefined) {
      const rateLimitedMethod = gateway.rates.method(name, getUnaryMethod(gateway));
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
    if (getStreamMethod !== undefined) {
      const pacedMethod = gateway.streamPacer.stream(name, getStreamMethod(gateway));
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
 * Adds the permission check and audit logging to a method. The audit logging is the outer layer, so that it
 * also records refused calls.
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
