shop:
  winner: application-prod
  profile-or-own: application-prod
