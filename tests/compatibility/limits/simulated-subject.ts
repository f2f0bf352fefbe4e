import { invariant } from "@quorate/base";
import { toClientStatus } from "../../../services/kv-gateway/src/call/request-failure";
import type { CallOutcome } from "../../../services/kv-gateway/src/call/routed-call";
import { BACKGROUND_WORK_DEFAULTS } from "../../../services/raft-node/src/apply/background-work";
import { responseOf, type Outcome, type Subject } from "../etcd/outcome";
import type { KvRequest } from "../etcd/request-generator";
import { etcdMethods } from "../../harness/etcd-client";
import { SmallCluster } from "../../simulation/small-cluster";

const ELECTION_MS = 5_000;
const RESPONSE_TIMEOUT_MS_MAX = 20_000;
const MIB = 1024 * 1024;

/**
 * Three members and a gateway in this process, on virtual time and with the cache sizes and the pace of
 * compaction of production. Much faster than real processes. A member that would end throws.
 */
export function simulatedSubject(seed: number): Subject {
  const slice = { sliceBytesMax: MIB, largeSliceBytesMax: 2 * MIB, sliceRowsMax: 1000 };
  const cluster = new SmallCluster(seed, {
    state: {},
    cacheBytesMax: 32 * MIB,
    snapshotChunkBytes: MIB / 2,
    slice,
    background: BACKGROUND_WORK_DEFAULTS,
  });
  let elected: Promise<void> | undefined;
  return async (request) => {
    await (elected ??= cluster.advance(ELECTION_MS));
    let response: Outcome | undefined;
    ask(cluster, request, (outcome) => (response = outcomeOf(request, outcome)));
    for (let waited = 0; response === undefined; waited += 50) {
      invariant(waited < RESPONSE_TIMEOUT_MS_MAX, "every request is answered");
      await cluster.advance(50);
    }
    return response;
  };
}

function ask(
  { gateway }: SmallCluster,
  { method, request }: KvRequest,
  done: (outcome: CallOutcome) => void,
): void {
  const bytes = etcdMethods[method].encode(request);
  switch (method) {
    case "range":
      return gateway.read({ kind: "range", bytes }, done);
    case "put":
    case "txn":
    case "compact":
      return gateway.write({ kind: method, bytes }, done);
    case "deleteRange":
      return gateway.write({ kind: "delete-range", bytes }, done);
    case "leaseGrant":
      return gateway.write({ kind: "lease-grant", bytes }, done);
    case "leaseRevoke":
      return gateway.write({ kind: "lease-revoke", bytes }, done);
    default:
      throw new Error(`A simulated gateway is not asked ${method}`);
  }
}

function outcomeOf({ method }: KvRequest, outcome: CallOutcome): Outcome {
  if (outcome.kind === "ok") return responseOf(etcdMethods[method].decode(Uint8Array.from(outcome.bytes)));
  const { code, message } = toClientStatus(outcome.failure);
  return { kind: "error", code, text: message };
}
