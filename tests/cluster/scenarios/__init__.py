"""Operations on clusters, and the remedies that status prints. All but a few are long."""
