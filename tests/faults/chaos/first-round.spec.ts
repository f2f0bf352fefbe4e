import { declareRounds, GATE_ROUND } from "./rounds";

declareRounds([GATE_ROUND]);
