import { runStateless } from "@quorate/service";
import { parseAgentOptions } from "./options";
import { startAgent } from "./wiring";

runStateless("quorate-backup-agent", parseAgentOptions, startAgent);
