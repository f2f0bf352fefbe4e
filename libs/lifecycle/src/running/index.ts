// What does a running member do about the clusters that it meets?
export * from "./review";
