import type { RequestAudit } from "../middleware/audit/request-audit";
import { guardedMethod } from "../middleware/auth/guarded-method";
import { guardedStream } from "../middleware/auth/guarded-stream";
import type { Login } from "../middleware/auth/login";
import type { CallMeters } from "../middleware/metrics/call-meters";
import { countedMethod, countedStream } from "../middleware/metrics/message-meter";
import type { ApiMethod } from "../call/api-method";
import { limitedOperations, type Apis } from "./operations";
import type { StreamMethod } from "../call/stream-method";

/** The methods of the API by their gRPC names, `etcdserverpb.KV/Range`. Other operations are answered UNIMPLEMENTED. */
export interface ApiMethods {
  readonly unary: Readonly<Record<string, ApiMethod>>;
  readonly streams: Readonly<Record<string, StreamMethod>>;
}

/**
 * Returns the methods that are served over gRPC, and over HTTP/JSON if they have a path.
 *
 * @param login Finds out who calls. `undefined`: nobody checks that, as tests of other things want it.
 * @param meters Count the messages, if they are given.
 * @param audit Writes the requests to the audit log, if there is one.
 */
export function apiMethods(
  apis: Apis,
  login: Login | undefined,
  meters?: Pick<CallMeters, "messagesOf">,
  audit?: RequestAudit,
): ApiMethods {
  const unary: Record<string, ApiMethod> = {};
  const streams: Record<string, StreamMethod> = {};
  for (const [name, { permission, call, stream }] of Object.entries(limitedOperations(apis.rates))) {
    const meter = meters?.messagesOf(name);
    if (call !== undefined) {
      const guarded = login === undefined ? call(apis) : guardedMethod(permission, call(apis), login);
      const method = audit?.method(name, guarded) ?? guarded;
      unary[name] = meter ? countedMethod(method, meter) : method;
    }
    if (stream !== undefined) {
      const guarded = login === undefined ? stream(apis) : guardedStream(permission, stream(apis), login);
      const method = audit?.stream(name, guarded) ?? guarded;
      streams[name] = meter ? countedStream(method, meter) : method;
    }
  }
  return { unary, streams };
}
