import { runStateless } from "@quorate/service";
import { parseGatewayOptions } from "./options";
import { startGateway } from "./wiring";

runStateless("quorate-kv-gateway", parseGatewayOptions, startGateway);
