// What does a starting member do next?
export { decide } from "./decide";
