import { EMPTY_BYTES } from "@quorate/base";
import type { LeaseId } from "@quorate/lease";
import { signedId, v3lockpb } from "@quorate/protocol";
import type { ApiMethod } from "../../call/api-method";
import { contend, queueEntryId, type ContendDependencies } from "./contend";
import type { RecipeCalls } from "./recipe-calls";
import { ensureLease } from "./recipe-store";
import { wireHeader } from "./wire-messages";

export interface LockApiDependencies extends ContendDependencies {
  readonly calls: RecipeCalls;
}

/**
 * etcd's Lock service. An owner can lose its lock without noticing, so writes that the lock protects should
 * compare the create revision of the lock's key.
 */
export class LockApi {
  readonly lock: ApiMethod;
  readonly unlock: ApiMethod;

  constructor(dependencies: LockApiDependencies) {
    const { calls, store } = dependencies;
    this.lock = calls.method(
      "LockRequest",
      v3lockpb.LockRequest,
      async (request, caller) => {
        const lease = await ensureLease(signedId(request.lease) as LeaseId, store, caller);
        const { name } = request;
        const contendRequest = {
          name,
          lease,
          value: EMPTY_BYTES,
          overwritesValue: false,
          keyLostFailure: "session-expired",
        } as const;
        const { contender, header } = await contend(contendRequest, dependencies, caller);
        return v3lockpb.LockResponse.encode({ header: wireHeader(header), key: contender.key }).finish();
      },
      queueEntryId,
    );
    this.unlock = calls.method("UnlockRequest", v3lockpb.UnlockRequest, async ({ key }, caller) => {
      const header = await store.deleteKey(key, caller);
      return v3lockpb.UnlockResponse.encode({ header: wireHeader(header) }).finish();
    });
  }
}
