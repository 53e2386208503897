shop:
  winner: application-staging
