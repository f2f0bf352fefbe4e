// These tests harm no cluster, so they share one. They run in this order.
import "./kv.shared";
import "./http.shared";
