import { asyncFuzzGroup } from "./engine/async-fuzz";
import { streamTargets } from "./targets/stream-targets";

asyncFuzzGroup("stream", streamTargets);
