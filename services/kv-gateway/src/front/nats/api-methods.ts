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
   * The names of the request and response messages, for converting from and to JSON. `undefined` if the
   * method accepts only protobuf, because JSON would merely wrap encoded bytes.
   */
  readonly json: JsonMessages | undefined;
  /** The method's full name in gRPC, such as `etcdserverpb.KV/Range`, if it has one. */
  readonly rpc?: string;
}

/** The name of the batch method. It exists only over NATS, so no proto file declares it as an operation. */
const BATCH_METHOD_NAME = "quorate.KV/Batch";

/**
 * Returns all methods that are served over NATS.
 *
 * @param messageBytesMax The maximum size of a request. It also applies to each request in a batch.
 * @param audit Writes the calls to the audit log, if there is one.
 */
export function natsMethods(
  gateway: Gateway,
  authenticator: Authenticator,
  messageBytesMax: number,
  audit?: RequestAudit,
): readonly NatsMethod[] {
  const { kv, rates, traces, entriesMax, onBug } = gateway;
  const methods = operationNames().flatMap((name): NatsMethod[] => {
    const subject = natsSubjectOf(name);
    const call = HANDLERS[name].natsCall ?? HANDLERS[name].call;
    if (subject === undefined || call === undefined) return [];
    const [service, method] = subject.split(".") as [ApiService, string];
    const permissionCheckedMethod = checkedMethod(
      name,
      OPERATIONS[name].permission,
      rates.method(name, call(gateway)),
      authenticator,
      audit,
    );
    const jsonMessages = { ...rpcSchemaOf(name), entriesMax };
    const limitedMethod = withSizeLimit(
      withFirstChecks(permissionCheckedMethod, jsonMessages.request, gateway),
      messageBytesMax,
    );
    return [{ service, method, call: traces.method(name, limitedMethod), json: jsonMessages, rpc: name }];
  });
  const createBatchedMethod = (kind: BatchCall["kind"]): ApiMethod => {
    const name = batchOperation(kind);
    const method = guardedInBatch(OPERATIONS[name].permission, kv.methodOf(kind), authenticator);
    return traces.method(
      name,
      rates.method(name, withSizeLimit(audit?.method(name, method) ?? method, messageBytesMax)),
    );
  };
  const batchedMethods: Partial<Record<BatchCall["kind"], ApiMethod>> = {};
  const batch = checkedMethod(
    BATCH_METHOD_NAME,
    "keys",
    batchMethod(
      (kind) => (batchedMethods[kind] ??= createBatchedMethod(kind)),
      new BatchMemory(gateway.responseBudget.bytesMax / 4, gateway.largeResponses),
    ),
    authenticator,
    audit,
  );
  const checkedBatchMethod = withFirstChecks(
    traces.batch(batch),
    BATCH_METHOD_NAME,
    { entriesMax: BATCH_ENTRIES_FACTOR * entriesMax, onBug },
    BATCH_LISTS,
  );
  return [...methods, { service: "kv", method: "batch", call: checkedBatchMethod, json: undefined }];
}

/**
 * Wraps one call of a batch with the check for that call's permission. The batch as a whole has already been
 * checked for the permission "keys", against the gateway's cached users. So a call that needs only "keys"
 * normally skips its own check. The exception is a batch without a caller, which gets through if
 * authentication was just turned on.
 */
function guardedInBatch(permission: Permission, method: ApiMethod, authenticator: Authenticator): ApiMethod {
  const guarded = guardedMethod(permission, method, authenticator);
  if (permission !== "keys") return guarded;
  return (request, context, done) =>
    (context.caller === undefined ? guarded : method)(request, context, done);
}

/**
 * Returns the metadata that NATS service discovery shows for a service: the field names of each request
 * message and of its nested messages, by message name. A newer client sends a new field only if all gateways
 * list it here.
 */
export function requestFieldsOf(methods: readonly NatsMethod[]): Readonly<Record<string, string>> {
  const requestTypes = methods.flatMap(({ json }) => (json === undefined ? [] : [json.request]));
  const fields = Object.entries(fieldsByMessage(requestTypes));
  return Object.fromEntries(fields.map(([message, names]) => [message, names.join(" ")]));
}
