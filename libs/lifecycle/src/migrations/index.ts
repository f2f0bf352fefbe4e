export { hasIgnoredReplacement, wasRenamedByOperator } from "./unmarked-takeover";
