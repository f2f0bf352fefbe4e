import assert from "node:assert";
import library, { QuorateClient } from "@quorate/client";
import * as namespace from "@quorate/client";
import { WatchConnection } from "@quorate/client/internal";
import useStore from "./use-store.cjs";

assert.strictEqual(library.QuorateClient, QuorateClient);
assert.strictEqual(library.WatchConnection, WatchConnection);
await useStore(QuorateClient, namespace.QuorateError);
