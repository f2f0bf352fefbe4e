/** Declares which options each method of `QuorateClient` accepts. */
import { BOOLEAN, CallDeclaration, ID, rejectOptions } from "./calls/options";
import { CALL_OPTIONS } from "./calls/pending-call";
import { DELETED_KEYS_OPTIONS } from "./history/deleted-keys";
import { HISTORY_OPTIONS } from "./history/key-history";
import { TTL_OPTIONS } from "./kv/expiring-leases";
import { GUARD_OPTIONS } from "./kv/guard";
import { LIST_ADVICE, LIST_OPTIONS } from "./kv/range-pages";
import {
  CREATE_OPTIONS,
  DELETE_OPTIONS,
  EXPECTED_REVISION,
  IF_REVISION_OPTIONS,
  PUT_OPTIONS,
  RANGE_OPTIONS,
  READ_ADVICE,
  READ_OPTIONS,
  WRITE_ADVICE,
} from "./kv/requests";
import { TXN_PART_ADVICE } from "./kv/transaction";
import { RECIPE_OPTIONS } from "./recipes/recipe-dependencies";

const COMMON_WRITE_OPTIONS = { ...GUARD_OPTIONS, ...CALL_OPTIONS };

export const checkTxnOptions = rejectOptions("txn", { guard: "Give the guard to txn().if." });
export const checkPrefixOptions = rejectOptions("a namespace or a bucket", {
  ttlSeconds: "Give it to each write.",
});

export const CALLS = {
  get: new CallDeclaration("get", { ...READ_OPTIONS, keysOnly: BOOLEAN, ...CALL_OPTIONS }, READ_ADVICE),
  range: new CallDeclaration("range", { ...RANGE_OPTIONS, ...CALL_OPTIONS }, READ_ADVICE),
  list: new CallDeclaration("list", { ...LIST_OPTIONS, ...CALL_OPTIONS }, LIST_ADVICE),
  put: new CallDeclaration("put", { ...PUT_OPTIONS, ...TTL_OPTIONS, ...COMMON_WRITE_OPTIONS }, WRITE_ADVICE),
  create: new CallDeclaration("create", { ...CREATE_OPTIONS, ...COMMON_WRITE_OPTIONS }),
  update: new CallDeclaration("update", { ...CREATE_OPTIONS, ...COMMON_WRITE_OPTIONS }),
  touch: new CallDeclaration("touch", COMMON_WRITE_OPTIONS),
  delete: new CallDeclaration(
    "delete",
    { ...DELETE_OPTIONS, ...IF_REVISION_OPTIONS, modRevision: EXPECTED_REVISION, ...COMMON_WRITE_OPTIONS },
    WRITE_ADVICE,
  ),
  deleteRange: new CallDeclaration(
    "deleteRange",
    { ...DELETE_OPTIONS, ...COMMON_WRITE_OPTIONS },
    WRITE_ADVICE,
  ),
  commit: new CallDeclaration("commit", CALL_OPTIONS, TXN_PART_ADVICE),
  compact: new CallDeclaration("compact", { physical: BOOLEAN, ...CALL_OPTIONS }),
  members: new CallDeclaration("members", { serializable: BOOLEAN, ...CALL_OPTIONS }),
  grantLease: new CallDeclaration("grantLease", { id: ID, ...CALL_OPTIONS }),
  timeToLive: new CallDeclaration("timeToLive", { keys: BOOLEAN, ...CALL_OPTIONS }),
  mutex: new CallDeclaration("mutex", RECIPE_OPTIONS),
  election: new CallDeclaration("election", RECIPE_OPTIONS),
  session: new CallDeclaration("session", { ...RECIPE_OPTIONS, ...CALL_OPTIONS }),
  history: new CallDeclaration("history", HISTORY_OPTIONS),
  deletedKeys: new CallDeclaration("deletedKeys", DELETED_KEYS_OPTIONS),
};
