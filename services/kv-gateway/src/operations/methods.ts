import { rpcSchemaOf, type Permission, OPERATIONS, operationNames } from "@quorate/protocol";
import type { RequestAudit } from "../middleware/audit/request-audit";
import { guardedMethod, guardedStream } from "../middleware/auth/guards";
import type { Authenticator } from "../middleware/auth/authenticator";
import { withFirstChecks, streamWithFirstChecks } from "../middleware/limits/first-checks";
import { withinMemory } from "../middleware/limits/open-streams";
import type { CallMeters } from "../middleware/metrics/call-meters";
import { countedMethod, countedStream } from "../middleware/metrics/message-meter";
import { refusingProbeAtLearner } from "../api/kv/learner-probe";
import type { ApiMethod } from "../call/api-method";
import type { StreamMethod } from "../call/stream-method";
import type { Gateway } from "../gateway";
import { HANDLERS } from "./handlers";

/** The methods of the API by their gRPC names, `etcdserverpb.KV/Range`. */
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
  login: Authenticator,
  meters: Pick<CallMeters, "createMessageMeter">,
  audit?: RequestAudit,
): ApiMethods {
  const unary: Record<string, ApiMethod> = {};
  const streams: Record<string, StreamMethod> = {};
  for (const name of operationNames()) {
    const { permission } = OPERATIONS[name];
    const { call, stream } = HANDLERS[name];
    const meter = meters.createMessageMeter(name);
    const { request } = rpcSchemaOf(name);
    if (call !== undefined) {
      const rateLimited = gateway.rates.method(name, call(gateway));
      const checked = checkedMethod(name, permission, rateLimited, login, audit);
      const method = name === "etcdserverpb.KV/Range" ? refusingProbeAtLearner(checked, gateway) : checked;
      unary[name] = countedMethod(
        gateway.traces.method(name, withFirstChecks(method, request, gateway)),
        meter,
      );
    }
    if (stream !== undefined) {
      const paced = gateway.streamPacer.stream(name, stream(gateway));
      const rateLimited = gateway.rates.stream(name, withinMemory(name, paced, gateway.clientMemory));
      const guarded = guardedStream(permission, rateLimited, login);
      const audited = audit?.stream(name, guarded) ?? guarded;
      streams[name] = countedStream(
        gateway.traces.stream(name, streamWithFirstChecks(audited, request, gateway)),
        meter,
      );
    }
  }
  return { unary, streams };
}

/** Puts the audit log and the check of the caller in front of a method, in this order. */
export function checkedMethod(
  name: string,
  permission: Permission,
  method: ApiMethod,
  login: Authenticator,
  audit: RequestAudit | undefined,
): ApiMethod {
  const guarded = guardedMethod(permission, method, login);
  return audit?.method(name, guarded) ?? guarded;
}
