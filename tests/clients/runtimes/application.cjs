const assert = require("node:assert");
const { QuorateClient, QuorateError, WatchConnection } = require("@quorate/client");
const internal = require("@quorate/client/internal");
const useStore = require("./use-store.cjs");

assert.strictEqual(internal.WatchConnection, WatchConnection);
void useStore(QuorateClient, QuorateError);
