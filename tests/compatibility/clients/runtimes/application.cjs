const { QuorateClient, QuorateError } = require("@quorate/client");
const useStore = require("./use-store.cjs");

void useStore(QuorateClient, QuorateError);
