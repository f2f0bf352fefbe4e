export { hasIgnoredReplacement, isRenamedOnAdvice } from "./unmarked-takeover";
