shop:
  winner: billing-prod
