import {
  BATCH_LISTS,
  BATCH_ENTRIES_FACTOR,
  fieldsByMessage,
  rpcSchemaOf,
  type ApiService,
  type BatchCall,
  type Permission,
  batchOperation,
  OPERATIONS,
  natsSubjectOf,
  operationNames,
} from "@quorate/protocol";
import type { RequestAudit } from "../../middleware/audit/request-audit";
import { guardedMethod } from "../../middleware/auth/guards";
import type { Authenticator } from "../../middleware/auth/authenticator";
import { withFirstChecks } from "../../middleware/limits/first-checks";
import type { JsonMessages } from "../../call/json-method";
import { type ApiMethod, withSizeLimit } from "../../call/api-method";
import type { Gateway } from "../../gateway";
import { HANDLERS } from "../../operations/handlers";
import { checkedMethod } from "../../operations/methods";
import { BatchMemory } from "./batch-response-collector";
import { batchMethod } from "./batch-method";

/** One method of the NATS API: `quorate.<cluster>.<service>.<method>`. */
export interface NatsMethod {
  readonly service: ApiService;
  readonly method: string;
  readonly call: ApiMethod;
  /**
   * The message names, for JSON. `undefined`: only protobuf is taken, because JSON would only wrap encoded
   * bytes.
   */
  readonly json: JsonMessages | undefined;
  /** The name in gRPC, if there is one. */
  readonly rpc?: string;
}

/** The name of the batch method. It exists only over NATS, so no proto file declares it as an operation. */
const BATCH = "quorate.KV/Batch";

/**
 * Returns everything that is served over NATS.
 *
 * @param messageBytesMax The largest request, and the largest one in a batch.
 * @param audit As for `apiMethods`.
 */
export function natsMethods(
  gateway: Gateway,
  login: Authenticator,
  messageBytesMax: number,
  audit?: RequestAudit,
): readonly NatsMethod[] {
  const { kv, rates, traces, entriesMax, onBug } = gateway;
  const methods = operationNames().flatMap((name): NatsMethod[] => {
    const subject = natsSubjectOf(name);
    const call = HANDLERS[name].natsCall ?? HANDLERS[name].call;
    if (subject === undefined || call === undefined) return [];
    const [service, method] = subject.split(".") as [ApiService, string];
    const checked = checkedMethod(
      name,
      OPERATIONS[name].permission,
      rates.method(name, call(gateway)),
      login,
      audit,
    );
    const json = { ...rpcSchemaOf(name), entriesMax };
    const limitedMethod = withSizeLimit(withFirstChecks(checked, json.request, gateway), messageBytesMax);
    return [{ service, method, call: traces.method(name, limitedMethod), json, rpc: name }];
  });
  const createBatchedMethod = (kind: BatchCall["kind"]): ApiMethod => {
    const name = batchOperation(kind);
    const method = guardedInBatch(OPERATIONS[name].permission, kv.methodOf(kind), login);
    return traces.method(
      name,
      rates.method(name, withSizeLimit(audit?.method(name, method) ?? method, messageBytesMax)),
    );
  };
  const batchedMethods: Partial<Record<BatchCall["kind"], ApiMethod>> = {};
  const batch = checkedMethod(
    BATCH,
    "keys",
    batchMethod(
      (kind) => (batchedMethods[kind] ??= createBatchedMethod(kind)),
      new BatchMemory(gateway.responseBudget.bytesMax / 4, gateway.largeResponses),
    ),
    login,
    audit,
  );
  const call = withFirstChecks(
    traces.batch(batch),
    BATCH,
    { entriesMax: BATCH_ENTRIES_FACTOR * entriesMax, onBug },
    BATCH_LISTS,
  );
  return [...methods, { service: "kv", method: "batch", call, json: undefined }];
}

/**
 * Checks one call of a batch for its own permission. The batch as a whole is only checked for "keys", by the
 * users that the gateway knows. If authentication was just turned on, the batch passes without a caller, so
 * its calls are checked for "keys" again.
 */
function guardedInBatch(permission: Permission, method: ApiMethod, login: Authenticator): ApiMethod {
  const guarded = guardedMethod(permission, method, login);
  if (permission !== "keys") return guarded;
  return (request, context, done) =>
    (context.caller === undefined ? guarded : method)(request, context, done);
}

/**
 * Returns what discovery announces of a service: the fields of each request, by the name of its message, and
 * of the messages in it. A newer client sends a new field only if all gateways know it.
 */
export function requestFieldsOf(methods: readonly NatsMethod[]): Readonly<Record<string, string>> {
  const requests = methods.flatMap(({ json }) => (json === undefined ? [] : [json.request]));
  const fields = Object.entries(fieldsByMessage(requests));
  return Object.fromEntries(fields.map(([message, names]) => [message, names.join(" ")]));
}
