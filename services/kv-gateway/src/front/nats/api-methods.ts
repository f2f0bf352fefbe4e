import { rpcSchemaOf, type ApiService, type RpcSchema } from "@quorate/wire";
import { batchOperation } from "../../middleware/audit/described-operations";
import type { RequestAudit } from "../../middleware/audit/request-audit";
import { guardedMethod } from "../../middleware/auth/guarded-method";
import type { Login } from "../../middleware/auth/login";
import type { Permission } from "../../middleware/auth/permissions";
import type { ApiMethod } from "../../call/api-method";
import { limited } from "../../call/limited-method";
import { limitedOperations, natsSubjectOf, type Apis } from "../../operations/operations";
import type { KvApi } from "../../api/kv/kv-api";
import { batchMethod } from "./batch-method";

/** One method of the NATS API: `quorate.<cluster>.<service>.<method>`. */
export interface NatsMethod {
  readonly service: ApiService;
  readonly method: string;
  readonly call: ApiMethod;
  /** The message names, for JSON. `undefined`: only protobuf is taken, because JSON would only wrap encoded bytes. */
  readonly json: Pick<RpcSchema, "request" | "response"> | undefined;
}

/**
 * Returns everything that is served over NATS.
 *
 * @param login As for `apiMethods`.
 * @param messageBytesMax The largest request, and the largest one in a batch.
 * @param audit As for `apiMethods`.
 */
export function natsMethods(
  apis: Apis,
  login: Login | undefined,
  messageBytesMax: number,
  audit?: RequestAudit,
): readonly NatsMethod[] {
  const audited = (name: string, method: ApiMethod): ApiMethod => audit?.method(name, method) ?? method;
  const guarded = (name: string, permission: Permission, method: ApiMethod): ApiMethod =>
    audited(name, login === undefined ? method : guardedMethod(permission, method, login));
  const methods = Object.entries(limitedOperations(apis.rates)).flatMap(([name, operation]): NatsMethod[] => {
    const subject = natsSubjectOf(name, operation);
    const call = operation.natsCall ?? operation.call;
    if (subject === undefined || call === undefined) return [];
    const [service, method] = subject.split(".") as [ApiService, string];
    return [
      {
        service,
        method,
        call: limited(guarded(name, operation.permission, call(apis)), messageBytesMax),
        json: rpcSchemaOf(name),
      },
    ];
  });
  // NATS only, so no proto file declares it as an operation.
  const kv: Pick<KvApi, "methodOf"> = {
    methodOf: (kind) => audited(batchOperation(kind), apis.kv.methodOf(kind)),
  };
  const batch = guarded("quorate.KV/Batch", "keys", batchMethod(kv, messageBytesMax, apis.rates));
  return [...methods, { service: "kv", method: "batch", call: batch, json: undefined }];
}
