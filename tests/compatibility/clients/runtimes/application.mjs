import assert from "node:assert";
import library, { QuorateClient } from "@quorate/client";
import * as namespace from "@quorate/client";
import useStore from "./use-store.cjs";

assert.strictEqual(library.QuorateClient, QuorateClient);
await useStore(QuorateClient, namespace.QuorateError);
