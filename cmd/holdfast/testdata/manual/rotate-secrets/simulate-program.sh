# shellcheck shell=bash
# These are the variables of a program that reads its certificate where the page has just issued it.
export HOLDFAST_SERVER=https://127.0.0.1:3000 HOLDFAST_CA=api/ca.pem HOLDFAST_UID_PREFIX=billing-
export HOLDFAST_CLIENT_CERT=clients/billing.pem HOLDFAST_CLIENT_KEY=clients/billing-key.pem
